# What a recovery needs on a host. These functions decide nothing, and only `unpack` writes.

# The etcdplan in the folder of this connection (upload/private_folder.sh).
uploaded() {
  [ -z "${PRIVATE_FOLDER:-}" ] || [ ! -e "$PRIVATE_FOLDER/etcdplan" ] || echo "path $PRIVATE_FOLDER/etcdplan"
}

# The etcdplan that is installed.
installed() {
  program=$(command -v etcdplan) || return 0
  printf 'path %s\ndigest %s\n' "$program" "$(sha256sum <"$program" | cut -d ' ' -f 1)"
  printf 'version %s\n' "$("$program" --version)"
}

# outcome PROGRAM ARGUMENT...: all that it prints. Its status is the last line.
outcome() {
  "$@" 2>&1
  printf '\n%s\n' "$?"
}

# reading PROGRAM ARGUMENT...: like outcome, with an empty line every five seconds in which the program has made progress.
reading() {
  "$@" 2>&1 &
  reader=$!
  (
    before=
    while sleep 5 >/dev/null && [ -e "/proc/$reader" ]; do
      now=$(cat "/proc/$reader/io" "/proc/$reader/stat")
      [ "$now" = "$before" ] || echo
      before=$now
    done
  ) &
  wait "$reader"
  status=$?
  kill "$!"
  printf '\n%s\n' "$status"
}

# tools FOLDER...: etcd's programs in these folders and on PATH, each with what it says of its version. A script is
# never asked: it may start a container with the member's name and data.
tools() {
  for name in etcd etcdutl etcdctl; do
    asked=
    for folder in "$@" "$(dirname "$(command -v $name || echo /none/)")" /opt/bin; do
      [ -x "$folder/$name" ] && [ "$folder" != "$asked" ] || continue
      asked=$folder
      printf 'name %s\npath %s\nversion ' $name "$folder/$name"
      if [ $name = etcd ]; then ask=--version; else ask=version; fi
      ! is_binary "$folder/$name" || ask_tool "$folder/$name" $ask | sed -n '1s/.*: //p'
      echo
    done
  done
}

# tools_beside PROGRAM: `tools`, beginning in the folder of a program, and in that of its target if it is a link.
tools_beside() {
  real=$(readlink -f "$1")
  tools "${1%/*}" "${real%/*}"
}

# ask_tool PROGRAM ARGUMENT: after `account`, it runs as etcd's user if it can, because that user may own the file.
ask_tool() (
  export ETCDCTL_API=3
  if command -v as_etcd >/dev/null && etcd_may -x "$1"; then as_etcd timeout 10 "$@"; else timeout 10 "$@"; fi
)

is_binary() {
  head -c 4 "$1" | grep -q ELF
}

# unpack FOLDER IMAGE PID DATA-DIR: copies etcd's programs from the container of a process, or else from an image.
unpack() {
  # shellcheck disable=SC2016 # another shell runs it
  copy='for name in etcd etcdutl etcdctl; do
    [ $name != etcdctl ] || [ ! -e "$2/etcdutl" ] || break
    for file in "$1"/usr/local/bin/$name "$1"/usr/bin/$name; do
      [ ! -f "$file" ] || [ -L "$file" ] || [ "$(head -c 2 "$file")" = "#!" ] || { cp "$file" "$2" && break; }
    done
  done'
  images=$(ctr -n k8s.io images ls -q | grep -xF -e "$2" -e "docker.io/$2" -e "docker.io/library/$2" | head -n 1)
  kept=$4/restore-tools
  if [ -n "$3" ]; then
    sh -c "$copy" sh "/proc/$3/root" "$1"
    # Without the image, a run that continues has no other source.
    [ -n "$images" ] || { labelled mkdir -p "$kept" && cp "$1"/etcd "$1"/etcd?tl "$kept" && sync "$kept"/*; }
  elif [ -z "$images" ]; then
    cp "$kept"/* "$1"
  fi
  [ ! -e "$1/etcd" ] && [ -n "$2" ] || return 0
  labelled mkdir -p "$1/image"
  for snapshotter in overlayfs $(ctr plugins ls | awk '/snapshotter/ && $NF == "ok" { print $2 }'); do
    # The mount has a namespace of its own, so it cannot outlast this.
    # shellcheck disable=SC2016 # as above
    unshare --mount sh -c 'ctr -n k8s.io images mount --snapshotter "$3" "$4" "$1" >/dev/null || exit
      '"$copy"'
      ctr -n k8s.io images unmount --snapshotter "$3" --rm "$1" >/dev/null || true' \
      sh "$1/image" "$1" "$snapshotter" "${images:-$2}" && break
  done
}

# room DATA-DIR BACKUP: the free space, the size of each database, and whether the backup is there.
room() {
  df -P -k "$(existing "$1")" | awk 'NR == 2 { print "free", $4 }'
  du -k --apparent-size "$1"/member*/snap/db | sed 's/^/database /'
  du -k -c "$1"/restored* "$2".part-* | awk 'END { print "leftover", $1 }'
  [ ! -e "$2" ] || echo backup
}
