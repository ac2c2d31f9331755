# Starts etcd, and checks that it does not exit immediately. A slow start continues in the background.
start_etcd() {
  if [ "$UNIT" = none ]; then start_process; else start_unit; fi
}

start_process() {
  [ ! -e "$DATA_DIR" ] || [ -z "$(processes)" ] || return 0
  install -d -m 700 "$DATA_DIR"
  cd "$DATA_DIR/.."
  : >>etcd.log
  begin=$(wc -c <etcd.log)
  (
    while IFS= read -r line; do export "${line?}"; done <<END
$SETTINGS
ETCD_DATA_DIR=$DATA_DIR
END
    exec setsid "$ETCD" >>etcd.log 2>&1 9<&-
  ) &
  echo $! >etcd.pid
  for _ in $(seq 50); do
    sleep 0.04
    kill -0 $! 2>/dev/null || { tail -c "+$((begin + 1))" etcd.log | last_words && return 1; }
    # etcd opens its WAL once it has passed its startup checks.
    [ -z "$(find "/proc/$!/fd" -lname '*.wal' 2>/dev/null)" ] || return 0
  done
}

start_unit() {
  owner=$(property User)
  install -d -m 700 -o "${owner:-root}" -g "$(id -g "${owner:-root}")" "$DATA_DIR"
  # A new member is ready only when it has caught up, and systemd would kill it after 90 seconds.
  mkdir -p "/run/systemd/system/$UNIT.d"
  printf '[Service]\nTimeoutStartSec=infinity\n' >"/run/systemd/system/$UNIT.d/zz-long-start.conf"
  systemctl daemon-reload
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

# Prints the last error messages in a log without their metadata, or else its last lines.
last_words() {
  log=$(cat)
  grave='"level":"(error|fatal|panic)"|failed to verify flags|^flag provided|^panic: | [CE] \| '
  { echo "$log" | grep -E "$grave" || echo "$log"; } | tail -n 2 |
    sed 's/\\"/`/g; s/.*"msg":"\([^"]*\)"/\1/; s/,.*"error":"\([^"]*\)".*/: \1/; s/,"[a-z-]*":.*//'
}
