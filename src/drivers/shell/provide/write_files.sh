# Puts files on a host. All of them arrive and are checked before the first one replaces anything.

# The files come on descriptor 3, so that no other command can read them. An earlier script may still be running.
begin() {
  set -eu
  exec 3<&0 </dev/null 9</etc
  flock 9
  received=
  trap discard EXIT
  trap exit HUP PIPE TERM
}

# Deletes the files that have replaced nothing, so that a failure leaves no key behind and fills no disk.
discard() {
  printf %s "$received" | while IFS= read -r new; do rm -f "$new"; done
}

# beside PATH ENDING: the hidden name of a file's next or previous content. A symbolic link is followed.
beside() {
  real=$(readlink -m "$1")
  printf '%s\n' "${real%/*}/.${real##*/}.$2"
}

# receive PATH SIZE SHA256 MODE OWNER
receive() {
  new=$(beside "$1" new)
  labelled mkdir -p "${new%/*}"
  rm -f "$new"
  received="$received$new
"
  digest=$(umask 077 && dd bs=256K count="$2" iflag=fullblock,count_bytes status=none <&3 | tee "$new" | sha256sum)
  if [ "${digest%% *}" != "$3" ] || [ "$(stat -c %s "$new")" != "$2" ]; then
    fail "$1 did not arrive whole" "check the free space there, and run the same command again"
  fi
  chown "$5" "$new"
  chmod "$4" "$new"
  label_as "$1" file "$new"
}

# append_key PATH VARIABLE: completes a received file with the private key that this shell has generated.
append_key() {
  eval "key=\${$2-}"
  [ -n "${key-}" ] || fail "the new key for $1 was lost with the ssh connection" "run the same command again"
  printf '%s\n' "$key" | sed -n '/BEGIN.*PRIVATE KEY/,/END.*PRIVATE KEY/p' >>"$(beside "$1" new)"
}

# keep_rights PATH: whoever could read the old content can read the new.
keep_rights() {
  [ -e "$1" ] || return 0
  new=$(beside "$1" new)
  cp --attributes-only --preserve=mode,ownership "$(readlink -m "$1")" "$new"
}

# check_version PATH VERSION
check_version() {
  said=$(timeout 30 "$(beside "$1" new)" --version 2>&1 | sed -n 1p)
  [ "$said" = "etcd Version: $2" ] ||
    fail "the new etcd does not run as version $2: $said" "check that its archive or peer has etcd for this host"
}

# replace PATH...: one rename each. If a file is the same already, its previous content is that of the run before.
replace() {
  for path; do flush "$(beside "$path" new)"; done
  for path; do
    new=$(beside "$path" new) file=$(readlink -m "$path")
    if [ -e "$file" ] && [ "$(sha256sum <"$file")" != "$(sha256sum <"$new")" ]; then
      ln -f "$file" "$(beside "$path" previous)"
    fi
    mv -f "$new" "$file"
  done
  for path; do flush "$(readlink -m "$path")"; done
}

# create_user NAME GROUP...: the first group is the primary one.
create_user() {
  name=$1
  shift
  for group; do getent group "$group" >/dev/null || groupadd --system "$group"; done
  if ! id "$name" >/dev/null 2>&1; then
    useradd --system --gid "$1" --groups "$(echo "$@" | tr ' ' ,)" --home-dir /var/lib/etcd --shell /sbin/nologin "$name"
    flush /etc/passwd /etc/group
    echo "created the user \`$name\`"
  fi
  [ "$name" = root ] || create_directory "$name" /var/lib/etcd
}

# create_directory USER PATH
create_directory() {
  [ -e "$2" ] || labelled install -d -m 700 -o "$1" -g "$(id -g "$1")" "$2"
}

# systemd starts no unit that lacks one of its environment files.
create_empty() {
  [ -e "$1" ] || { labelled mkdir -p "${1%/*}" && install -m 600 /dev/null "$1" && flush "$1"; }
}

disable_unit() {
  [ "$(systemctl is-enabled "$1")" = enabled ] || return 0
  systemctl disable --quiet "$1"
  echo "disabled \`$1\` until its member starts"
}
