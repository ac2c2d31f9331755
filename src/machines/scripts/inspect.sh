[ -z "${is_guess:-}" ] || [ -e "$DATA_DIR/member" ] ||
  fail "cannot find the member's data directory" "write the name of its unit into the file, or its directory: host.unit, host.dataDir"
command -v "$ETCDPLAN" >/dev/null || fail "etcdplan is not installed there" "copy it there: it reads what etcd has written"
set -- inspect "$DATA_DIR"
[ -z "$WAL_DIR" ] || set -- "$@" --wal-dir "$WAL_DIR"
"$ETCDPLAN" "$@"
