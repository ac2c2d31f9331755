lock_host
[ "$(data)" = whole ] ||
  fail "$DATA_DIR has $(in_words "$(data)"); expected the data of $MEMBER" "make a new recovery plan: etcdplan recover"
# Doing it twice would drop the members that have joined since.
done_mark=$DATA_DIR/member/recovered-$TOKEN
[ ! -e "$done_mark" ] || exit 0

# This runs etcd once on the loopback address. No stored setting is read or changed.
set -- salvage "$DATA_DIR" --in-place --etcd "$ETCD"
[ -z "$WAL_DIR" ] || set -- "$@" --wal-dir "$WAL_DIR"
"$ETCDPLAN" "$@" >/dev/null
rm -rf "$DATA_DIR/restore-tools"
touch "$done_mark"
chown --reference="$DATA_DIR/member" "$done_mark"
