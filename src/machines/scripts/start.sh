lock_host
may_start
is_not_forced
# A first attempt that failed has left a database.
if [ "$found" = "data without a log" ] && [ -z "$(processes)" ]; then
  mv "$DATA_DIR/member" "$DATA_DIR/member.old-$(date +%s)"
fi
if [ "$UNIT" != none ]; then
  for pid in $(processes); do
    grep -q "/$UNIT" "/proc/$pid/cgroup" ||
      fail "etcd runs outside of $UNIT, as process $pid" "stop it (kill $pid), and run the same command again"
  done
  compare_settings
  may_write
  write_settings
elif [ "$HOW" = restart ]; then
  stop_etcd
fi
# From now on, something may start it again (supervisor.sh).
rm -f "$DATA_DIR/member/supervisor-disabled" "$DATA_DIR/member/supervisor-unknown"
# A peer may not have heard yet that this member was added (etcd issue 16687).
said=$(start_etcd) || { sleep 1 && said=$(start_etcd); } ||
  fail "etcd of $MEMBER exited: $said" "fix that, and run the same command again"
