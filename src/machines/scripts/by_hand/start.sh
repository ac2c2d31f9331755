lock_host
may_start
is_not_forced
manifest=$(own_manifests | sed -n 1p)
[ -z "$manifest" ] || fail "the kubelet runs $MEMBER from $manifest, and this script does not edit it. It needs:
$SETTINGS" "make these settings there and restart the pod, or let etcdplan do it: driver: { kind: ssh }"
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
if [ "$UNIT" = none ]; then start_with start_process; else start_with start_unit; fi
