# One script at a time: an earlier one may still be running after its connection was lost.
lock_host() {
  place=$(dirname "$DATA_DIR")
  labelled mkdir -p "$place"
  exec 9<"$place"
  flock 9
  # Without these, the checks would find no data and no process, and pass.
  [ ! -d "$DATA_DIR" ] || [ -x "$DATA_DIR" ] || fail "cannot read $DATA_DIR" "run this as root"
  find /proc/self/fd -maxdepth 0 -printf '' || fail "cannot search for processes" "install GNU findutils, and mount /proc"
  trap persist EXIT
}

# Puts on the disks what this script, or an interrupted one, has changed. A plain `sync` would wait for every disk.
persist() {
  [ "${UNIT:-none}" = none ] ||
    flush /etc/systemd/system/*.wants /etc/systemd/system/*.requires "/etc/systemd/system/$UNIT.d"/*.conf
  flush "$DATA_DIR/member/snap" "$DATA_DIR"/member/supervisor-* "$WAL_DIR"
}

# Syncs these files, and the folders that lead to them. Without a file, its folder still records that it is gone.
flush() (
  listed='|'
  for path; do
    shift
    while [ -n "$path" ]; do
      case $listed in *"|$path|"*) break ;; esac
      listed="$listed$path|"
      # A link to /dev/null masks a file.
      if [ -r "$path" ] && [ -w "$path" ] && [ ! -c "$path" ]; then set -- "$@" "$path"; fi
      path=${path%/*}
    done
  done
  [ $# != 0 ] || exit 0
  # Without that option, the `sync` of uutils waits for every disk.
  case $(sync --version 2>&1) in *uutils*) set -- --data "$@" ;; esac
  sync "$@" || fail "the changes may not be on the disk" "check that disk, and run the same command again"
)
