lock_host
may_start
is_not_forced
manifest=$(own_manifests | sed -n 1p)
if [ -n "$manifest" ]; then
  needed=$(without_secrets "$SETTINGS" | awk -F = -v guessed=" $GUESSED " 'index(guessed, " " $1 " ") { next } /^ETCD_/ {
    flag = tolower(substr($1, 6)); gsub(/_/, "-", flag); $0 = "--" flag substr($0, length($1) + 1) } 1')
  fail "the kubelet runs $MEMBER from $manifest, and this script does not edit manifests. The manifest must have:
$needed" "add these settings, keep the listen URLs on localhost, and restart the pod; or let etcdplan do it: driver: { kind: ssh }"
fi
program_fits
if [ "$UNIT" != none ]; then
  for pid in $(processes); do
    grep -q "/$UNIT" "/proc/$pid/cgroup" ||
      fail "etcd is running outside of $UNIT, as process $pid" "stop it (kill $pid), and run the same command again"
  done
  compare_settings
  may_write
  write_settings
else
  [ -z "$GUESSED" ] || may_listen_everywhere
  if [ "$HOW" = restart ]; then stop_etcd; fi
fi
if [ "$UNIT" = none ]; then start_with start_process; else start_with start_unit; fi
