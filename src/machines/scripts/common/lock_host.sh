# One script at a time: an earlier one may still be running after its connection was lost.
lock_host() {
  place=$(dirname "$DATA_DIR")
  mkdir -p "$place"
  exec 9<"$place"
  flock 9
  # Without these, the checks would find no data and no process, and pass.
  [ ! -d "$DATA_DIR" ] || [ -x "$DATA_DIR" ] || fail "cannot read $DATA_DIR" "run this as root"
  find /proc/self/fd -maxdepth 0 -printf '' || fail "cannot search for processes" "install GNU findutils, and mount /proc"
}
