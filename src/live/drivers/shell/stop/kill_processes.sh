# Stops every process that uses the data. TERM lets etcd transfer leadership and close its database. KILL
# follows if the process has not exited after KILL_AFTER seconds.
stop_etcd() {
  signal=TERM kill_at=$(($(date +%s) + ${KILL_AFTER:?})) give_up_at=
  while :; do
    pids=$(processes)
    [ -n "$pids" ] || return 0
    if [ -n "$give_up_at" ]; then
      [ "$(date +%s)" -le "$give_up_at" ] ||
        fail "process $pids does not exit" "check what the process is waiting for: its disk may be hanging"
    elif [ "$(date +%s)" -gt "$kill_at" ]; then
      signal=KILL give_up_at=$(($(date +%s) + 15))
    fi
    # shellcheck disable=SC2086 # there may be several
    kill -s $signal $pids 2>/dev/null || true
    signal=0
    sleep 0.05
  done
}
