# Stops every process that uses the data. TERM lets etcd transfer leadership and close its database. KILL
# follows if the process does not exit.
stop_etcd() {
  for round in $(seq 400); do
    pids=$(processes)
    [ -n "$pids" ] || return 0
    case $round in
    1) signal=TERM ;;
    300) signal=KILL ;;
    *) signal=0 ;;
    esac
    # shellcheck disable=SC2086 # there may be several
    kill -s $signal $pids 2>/dev/null || true
    sleep 0.05
  done
  fail "process $pids does not exit" "check what the process is waiting for: its disk may be hanging"
}
