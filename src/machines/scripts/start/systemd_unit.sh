start_unit() {
  # A new member is ready only when it has caught up, and systemd would kill it after 90 seconds.
  mkdir -p "/run/systemd/system/$UNIT.d"
  printf '[Service]\nTimeoutStartSec=infinity\n' >"/run/systemd/system/$UNIT.d/zz-long-start.conf"
  systemctl daemon-reload
  owner=$(property User)
  [ -e "$DATA_DIR/member" ] || install -d -m 700 -o "${owner:-root}" -g "$(id -g "${owner:-root}")" "$DATA_DIR"
  make_log_parent
  systemctl enable --quiet "$UNIT"
  systemctl reset-failed "$UNIT" 2>/dev/null || true
  systemctl "$HOW" --no-block "$UNIT"
  # The systemd job ends when etcd is ready or has failed once. Without a quorum etcd is never ready, so an
  # open WAL also counts: it shows that etcd has passed its startup checks.
  for round in $(seq 300); do
    invocation=$(property InvocationID)
    [ -n "$(property Job)" ] || break
    opened=$(find "/proc/$(property MainPID)/fd" -lname '*.wal' 2>/dev/null || true)
    [ "$round" -lt 20 ] || [ -z "$opened" ] || break
    sleep 0.1
  done
  case $(property Job)/$(property ActiveState)/$(property SubState) in
  /active/running | [0-9]*) ;;
  *)
    journalctl -q -o cat "INVOCATION_ID=$invocation" + "_SYSTEMD_INVOCATION_ID=$invocation" | last_words
    return 1
    ;;
  esac
}
