# One script at a time: an earlier one may still be running after its connection was lost.
lock_host() {
  place=$(dirname "$DATA_DIR")
  mkdir -p "$place"
  exec 9<"$place"
  flock 9
}
