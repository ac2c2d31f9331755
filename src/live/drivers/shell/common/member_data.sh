set -eu
# The caller's umask may be 027, and its home may be closed to root.
umask 022
cd /
export LC_ALL=C
# bash gives up a `read` after TMOUT seconds. In a shell that this is pasted into, the variable may be read-only.
command unset TMOUT 2>/dev/null || true
# sudo's own PATH may lack the folders that installers use.
PATH=$PATH:/usr/local/sbin:/usr/local/bin:/usr/sbin:/sbin:/opt/bin

# fail WHAT-IS-WRONG HOW-TO-FIX-IT
fail() {
  printf '%s\nhelp: %s\n' "$1" "$2" >&2
  exit 1
}

# Describes an answer of `data` for a message.
in_words() {
  case $1 in
  whole) echo "its data" ;;
  empty) echo "no data" ;;
  empty-log) echo "an empty log" ;;
  without-log) echo "data without a log" ;;
  without-database) echo "a log without a database" ;;
  unreadable) echo "a log that cannot be read" ;;
  foreign) echo "the data of another member" ;;
  esac
}

# Prints what the data directory holds, as one token. etcd's log begins with its member and cluster ids (IDS). An
# entry is a record of kind 2, preceded by its 8-byte length (wal/encoder.go). For example:
#
#   2d 00 00 00 00 00 00 83   the length; the last byte is 00, or 80 plus the bytes of padding
#   08 02                     field 1, the kind: 2 for an entry, 5 for a snapshot
#   10 d4 9f 03               field 2, a checksum of one to five bytes
#   1a 25 08 00               field 3, the content, after its length; a snapshot's begins with 08 and its index
data() {
  set -- "${WAL_DIR:-$DATA_DIR/member/wal}"/*.wal
  log=$1
  if [ ! -e "$log" ]; then
    if [ -e "$DATA_DIR/member" ]; then echo without-log; else echo empty; fi
    return
  fi
  if ! begin=$(od -A n -t x1 -v -N 16384 "$log") || ! begin=$(echo "$begin" | tr -d ' \n'); then
    echo unreadable
    return
  fi
  case $begin in
  *"$IDS"*00000000[08][0-7]080210*)
    if [ -s "$DATA_DIR/member/snap/db" ]; then echo whole && return; fi
    # etcd rebuilds a lost database only if there is no snapshot: neither a file nor a record of kind 5. A
    # restored cluster's log begins with such a record, and its keys are only in the database.
    snapshots=$(find "$DATA_DIR/member/snap" -name '*.snap' 2>/dev/null || true)
    if [ "${log##*/}$snapshots" != 0000000000000000-0000000000000000.wal ] || has_snapshot_record "$@"; then
      echo without-database
    else
      echo whole
    fi
    ;;
  *"$IDS"*) echo empty-log ;;
  *) echo foreign ;;
  esac
}

# has_snapshot_record FILE...: the whole log is searched, because etcd 3.8 writes no *.snap files.
has_snapshot_record() {
  od -A n -t x1 "$@" | tr -d ' \n' | grep -E '080510(..){1,5}1a..08(0[1-9a-f]|[1-9a-f].)' >/dev/null
}

# The leader's database arrives as *.snap.db. etcd records it in *.snap and in the log, and then renames it.
has_installed_snapshot() {
  set -- "$DATA_DIR"/member/snap/*.snap
  [ -e "$1" ] || return
  set -- "$DATA_DIR"/member/snap/*.snap.db
  [ ! -e "$1" ]
}

# etcd makes its log in a folder beside WAL_DIR, and renames that. One call makes their parent and gives it away: a
# later run would take a folder that was left to root for the operator's.
make_log_parent() {
  [ -z "$WAL_DIR" ] || [ -e "$(dirname "$WAL_DIR")" ] ||
    labelled install -d -m 755 -o "$(stat -L -c %u "$DATA_DIR")" -g "$(stat -L -c %g "$DATA_DIR")" "$(dirname "$WAL_DIR")"
}

# `readlink -m`, which a plain path without a link does not need.
real_path() {
  case $1/ in
  / | [!/]* | *//* | */./* | */../*) readlink -m "$1" ;;
  *) if has_link "$1"; then readlink -m "$1"; else printf '%s\n' "$1"; fi ;;
  esac
}

has_link() {
  [ -n "$1" ] && { [ -L "$1" ] || has_link "${1%/*}"; }
}

is_data_dir() {
  [ -n "$1" ] && [ "$(readlink -m "$1")" = "$(readlink -m "$DATA_DIR")" ]
}

# The processes that have files open in member/. Other clusters may use other subdirectories. A container has
# its own paths, so the same name may be another file, and another name the same file.
# shellcheck disable=SC3013 # dash, bash and busybox all have -ef
processes() (
  member=$(real_path "$DATA_DIR/member")
  find /proc/[0-9]*/fd \( -lname "$member/*" -o -lname '*/snap/db' \) -printf '%p %l\n' 2>/dev/null |
    while read -r open name; do
      inside=${open%/fd/*}/root$member
      case $name in
      "$member"/*) [ ! -e "$inside" ] || [ "$inside" -ef "$member" ] || continue ;;
      *) [ "$open" -ef "$member/snap/db" ] || continue ;;
      esac
      echo "$open"
    done | cut -d / -f 3 | sort -u
)
