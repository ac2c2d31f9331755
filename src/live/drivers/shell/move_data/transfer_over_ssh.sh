# One end of a move. File descriptor 4 has what etcdplan sends. A file is named as in member/, wherever the log is.

# use SUFFIX: works on the data, or on the copy that grows beside its place.
use() {
  own=$(readlink -m "$DATA_DIR/member")
  [ -z "$WAL_DIR" ] || WAL_DIR=$(readlink -m "$WAL_DIR")
  [ "$WAL_DIR" != "$own/wal" ] || WAL_DIR=
  folder=$DATA_DIR/member$1
  if [ -n "$WAL_DIR" ]; then log_folder=$WAL_DIR$1; else log_folder=$folder/wal; fi
}

find_file() {
  case $1 in wal/*) file=$log_folder/${1#wal/} ;; *) file=$folder/$1 ;; esac
}

# etcd makes its temporary files anew.
files_in() (
  [ -e "$1" ] || exit 0
  cd "$1" && find -L . -ignore_readdir_race \
    \( -path ./wal -o -name lost+found -o -name '*.tmp' -o -name 'db.tmp.*' -o -name 'supervisor-*' \) -prune \
    -o -type f -printf "file %s %C@ $2%P\n"
)

files() {
  { in_member=$(files_in "$folder" '') && in_log=$(files_in "$log_folder" wal/); } ||
    fail "cannot list the files in $folder" "check that the disk is readable"
  printf '%s\n%s\n' "$in_member" "$in_log" | sed '/^$/d' | sort
}

list() {
  date '+time %s'
  files
}

is_as_listed() {
  [ "$(files | sha256sum | cut -d ' ' -f 1)" = "$LISTING" ] ||
    fail "$folder has changed during the copy" "check what else is writing to it, and run the same command again"
}

is_unused() {
  pids=$(processes)
  [ -z "$pids" ] || fail "process $pids is using $DATA_DIR" "stop that process first"
}

# Whatever would fail only once the member is down.
can_be_moved() {
  [ -w "$DATA_DIR" ] || fail "cannot write to $DATA_DIR" "mount its disk read-write"
  case $WAL_DIR in
  "$own"/*) fail "$WAL_DIR is inside $own" "set host.walDir to a directory outside of $own" ;;
  esac
  for renamed in "$DATA_DIR/member" ${WAL_DIR:+"$WAL_DIR"}; do
    [ ! -e "$renamed" ] ||
      { [ "$(stat -c %d "$renamed")" = "$(stat -c %d "$(dirname "$renamed")")" ] && ! mountpoint -q "$renamed"; } ||
      fail "$renamed is a mount point, and cannot be renamed" "let the leader send the data instead: data: replace"
  done
}

list_source() {
  use ''
  [ "$(data)" = whole ] || fail "$DATA_DIR has $(in_words "$(data)"); expected the data of $MEMBER" \
    "set host.dataDir in the topology file to the member's data directory"
  can_be_moved
  list
}

list_copy() {
  lock_host
  use .partial
  is_unused
  # A pod may run as any user, who then has its directory.
  [ -z "$OWNER" ] && [ -e "$DATA_DIR" ] ||
    labelled install -d -m 700 -o "${OWNER:-root}" -g "$(id -g "${OWNER:-root}")" "$DATA_DIR"
  make_log_parent
  can_be_moved
  list
}

# The lines up to "end". Nothing follows them, so reading ahead does no harm.
requests() {
  timeout 120 sed -n '/^end$/q; p' <&4
}

# Prints the digests of the blocks of each batch "NUMBER OFFSET:LENGTH,... NAME", on up to four cores. No program
# hashes a part of a file, and a process for each block would be slow. So a batch becomes files, in memory.
digests() {
  batches=$(requests)
  scratch=$(mktemp -d /dev/shm/etcdplan.XXXXXXXX)
  trap 'rm -rf "$scratch"' EXIT
  trap exit HUP PIPE TERM
  echo "zero $(head -c "$BLOCK" /dev/zero | b2sum -l 128)"
  workers=$(nproc) jobs=
  [ "$workers" -le 4 ] || workers=4
  for worker in $(seq "$workers"); do
    printf '%s\n' "$batches" | sed -n "$worker~${workers}p" | hash_batches "$scratch/$worker" &
    jobs="$jobs $!"
  done
  for job in $jobs; do wait "$job"; done
}

# A batch that cannot be read has too few digests, and fails when it is sent.
hash_batches() {
  while read -r number ranges name; do
    [ -n "$name" ] || continue
    find_file "$name"
    mkdir "$1"
    IFS=,
    for range in $ranges; do
      dd if="$file" bs="$BLOCK" skip="${range%:*}" count=$(((${range#*:} + BLOCK - 1) / BLOCK)) \
        iflag=skip_bytes,fullblock conv=sync status=none 2>/dev/null || true
    done | split -b "$BLOCK" -a 2 - "$1/"
    unset IFS
    hashed=$(cd "$1" && b2sum -l 128 -- * 2>/dev/null) || hashed=
    rm -r "$1"
    # shellcheck disable=SC2086 # one line
    { flock 8 && echo batch "$number" $hashed; } 8<"$scratch"
  done
}

# Prints the bytes of each batch "OFFSET:LENGTH,... NAME". While etcd runs, a file may be gone by now, or replaced by
# a shorter one. Zeros then keep the stream in step.
send() {
  use ''
  batches=$(requests)
  printf '%s\n' "$batches" | while read -r ranges name; do
    [ -n "$name" ] || continue
    find_file "$name"
    [ -e "$file" ] || file=/dev/null
    exec 5<"$file"
    size=$(stat -L -c %s /dev/fd/5)
    IFS=,
    for range in $ranges; do
      offset=${range%:*} length=${range#*:}
      there=$((size - offset > length ? length : size > offset ? size - offset : 0))
      # Without fullblock, the dd of uutils before 0.6 loses what a short write leaves.
      [ "$there" = 0 ] ||
        dd if=/dev/fd/5 bs=256K skip="$offset" count="$there" iflag=fullblock,skip_bytes,count_bytes status=none
      [ "$there" = "$length" ] || head -c $((length - there)) /dev/zero
    done
    unset IFS
  done
}

# Follows requests of the form "WHAT SIZE-OR-RANGES NAME", and then reads back. The timeouts free the host's lock
# if etcdplan's machine has gone without a word.
# shellcheck disable=SC2016 # these are scripts for `timeout`
receive() {
  lock_host
  use .partial
  is_as_listed
  umask 077
  while true; do
    # `read` takes no byte of the data that follows.
    request=$(timeout 120 sh -c 'read -r line && printf %s "$line"' <&4) ||
      fail "the data transfer has stalled" "run the same command again"
    read -r what how name <<END
$request
END
    find_file "$name"
    case $what in
    remove) rm -f "$file" ;;
    resize)
      labelled mkdir -p "${file%/*}"
      truncate -s "$how" "$file"
      # etcd reserves the room for its log, so that a full disk tears no entry.
      case $name in *.wal) fallocate -l "$how" "$file" 2>/dev/null || true ;; esac
      ;;
    write)
      timeout 120 sh -ec 'IFS=,; for range in $2; do
        dd of="$1" bs=256K seek="${range%:*}" count="${range#*:}" iflag=fullblock,count_bytes oflag=seek_bytes \
          conv=notrunc status=none
      done' sh "$file" "$how" <&4 || fail "cannot write $file" "free up space there, and run the same command again"
      ;;
    end) break ;;
    *) fail "the data received does not match the transfer's requests" "run the same command again" ;;
    esac
  done
  sync -f "$folder" "$log_folder"
  list
  digests
}

# The copy gets its name only when it is complete, and its log last: until then it is nobody's data.
put_in_place() {
  trap '' HUP PIPE
  lock_host
  use .partial
  is_as_listed
  is_unused
  found=$(data)
  case $found in foreign | unreadable)
    fail "$DATA_DIR has $(in_words "$found")" "if nobody needs that data, rename $DATA_DIR/member"
    ;;
  esac
  chown -R --reference="$DATA_DIR" "$folder" "$log_folder"
  [ -z "$WAL_DIR" ] || label_as "$WAL_DIR" dir "$log_folder"
  [ ! -e "$WAL_DIR" ] || rmdir "$WAL_DIR" 2>/dev/null || mv -T --backup=numbered "$WAL_DIR" "$WAL_DIR.old"
  [ ! -e "$DATA_DIR/member" ] || mv -T --backup=numbered "$DATA_DIR/member" "$DATA_DIR/member.old"
  mv -T "$folder" "$DATA_DIR/member"
  [ -z "$WAL_DIR" ] || mv -T "$log_folder" "$WAL_DIR"
  sync -f "$DATA_DIR" ${WAL_DIR:+"$WAL_DIR"}
  [ "$(data)" = whole ] || fail "the copy in $DATA_DIR has $(in_words "$(data)")" "run the same command again"
}

# Renames the old data, so that etcd cannot start on both. Without a LISTING, an earlier run has begun that.
leave() {
  trap '' HUP PIPE
  lock_host
  use ''
  if [ -n "$LISTING" ]; then
    keep_down
    is_as_listed
    [ -z "$WAL_DIR" ] || mv -T --backup=numbered "$WAL_DIR" "$WAL_DIR.moved-away"
  else
    # The data on the new host may be of a move that was given up, and the member may have voted since.
    case $(data) in empty | without-log) ;; *) false ;; esac &&
      [ -e "${WAL_DIR:-$folder}.moved-away" ] ||
      fail "$DATA_DIR has $(in_words "$(data)"), and nothing shows that the data of $MEMBER was moved away" \
        "check that the disk is mounted; if the data is lost, replace the member: etcdplan plan --replace $MEMBER"
    is_unused
  fi
  [ ! -e "$folder" ] || mv -T --backup=numbered "$folder" "$folder.moved-away"
  sync -f "$DATA_DIR" ${WAL_DIR:+"$WAL_DIR.moved-away"}
  echo "kept $folder.moved-away${WAL_DIR:+ and $WAL_DIR.moved-away}"
}
