# start_with FUNCTION: starts etcd, and checks that it does not exit at once. A slow start goes on by itself.
start_with() {
  # A first attempt that failed has left a database.
  if [ "$found" = "data without a log" ] && [ -z "$(processes)" ]; then
    mv "$DATA_DIR/member" "$DATA_DIR/member.old-$(date +%s)"
  fi
  # From now on, something may start it again (supervisor.sh).
  rm -f "$DATA_DIR/member/supervisor-disabled" "$DATA_DIR/member/supervisor-unknown"
  # A peer may not have heard yet that this member was added (etcd issue 16687).
  said=$($1) || { [ $? = 1 ] && sleep 1 && said=$($1); } ||
    fail "etcd of $MEMBER exited: $said" "fix that, and run the same command again"
}

# Prints the last error messages in a log without their metadata, or else its last lines.
last_words() {
  log=$(cat)
  grave='"level":"(error|fatal|panic)"|failed to verify flags|error verifying flags|^flag provided|^panic: | [CE] \| '
  { echo "$log" | grep -E "$grave" || echo "$log"; } | tail -n 2 |
    sed 's/\\"/`/g; s/.*"msg":"\([^"]*\)"/\1/; s/,.*"error":"\([^"]*\)".*/: \1/; s/,"[a-z-]*":.*//'
}
