# What a function that starts etcd returns if etcd has exited, and if its supervisor has already tried again.
EXITED=75
EXITED_AGAIN=76

# start_with FUNCTION: starts etcd, and checks that it does not exit at once. A slow start goes on by itself.
start_with() {
  # An earlier start of a new member has left a database without a WAL. `may_start` refuses that for other members.
  if [ "$found" = without-log ] && [ -z "$(processes)" ]; then
    mv "$DATA_DIR/member" "$DATA_DIR/member.old-$(date +%s)"
  fi
  # From now on, something may start it again (supervisor.sh).
  rm -f "$DATA_DIR/member/supervisor-disabled" "$DATA_DIR/member/supervisor-unknown"
  attempt "$1"
  # A peer may not have heard yet that this member was added (etcd issue 16687).
  if [ "$status" = $EXITED ]; then
    sleep 1
    attempt "$1"
  fi
  case $status in
  0) ;;
  "$EXITED" | "$EXITED_AGAIN") fail "etcd of $MEMBER exited: $said" "fix that, and run the same command again" ;;
  *) fail "a command failed while starting $MEMBER" "fix that, and run the same command again" ;;
  esac
}

# On the left of `||`, the function would go on after a command has failed.
attempt() {
  set +e
  said=$(
    set -e
    "$1"
  )
  status=$?
  set -e
}

# Prints the last error messages in a log without their metadata, or else its last lines.
last_words() {
  # In the journal, the lines of etcd 3.4 show no level. What systemd adds to every failure must not take their place.
  log=$(sed "/^$/d; /^Failed to start /d; /: Failed with result 'exit-code'/d; /: Consumed .* CPU time/d")
  grave='"level":"(error|fatal|panic)"|failed to verify flags|error verifying flags|^flag provided|^panic: | [CE] \| '
  { echo "$log" | grep -E "$grave" || echo "$log"; } | tail -n 2 |
    sed 's/\\"/`/g; s/.*"msg":"\([^"]*\)"/\1/; s/,.*"error":"\([^"]*\)".*/: \1/; s/,"[a-z-]*":.*//'
}
