start_process() {
  [ ! -e "$DATA_DIR" ] || [ -z "$(processes)" ] || return 0
  labelled install -d -m 700 "$DATA_DIR"
  cd "$DATA_DIR/.."
  (umask 077 && : >>etcd.log)
  # etcd logs the values of its variables.
  [ -z "$SECRETS" ] || chmod go= etcd.log
  begin=$(wc -c <etcd.log)
  (
    while IFS= read -r line; do export "${line?}"; done <<END
$SETTINGS
ETCD_DATA_DIR=$DATA_DIR
END
    exec setsid "$ETCD" >>etcd.log 2>&1 9<&-
  ) &
  echo $! >etcd.pid
  deadline=$(($(date +%s) + 3))
  while [ "$(date +%s)" -le "$deadline" ]; do
    sleep 0.04
    kill -0 $! 2>/dev/null || { tail -c "+$((begin + 1))" etcd.log | last_words && return "$EXITED"; }
    # etcd opens its WAL once it has passed its startup checks.
    [ -z "$(find "/proc/$!/fd" -lname '*.wal' 2>/dev/null)" ] || return 0
  done
}
