# Prints something once a process that did not run before this script has opened its WAL.
new_process() {
  for pid in $(processes); do
    echo "$before" | grep -qx "$pid" || find "/proc/$pid/fd" -lname '*.wal' 2>/dev/null || true
  done
}
