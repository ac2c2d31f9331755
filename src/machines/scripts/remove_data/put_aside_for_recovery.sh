lock_host
pids=$(processes)
[ -z "$pids" ] || fail "process $pids works on $DATA_DIR" "stop it first"
case $(data) in
# An earlier run has done it.
"no data" | "the data of another member") exit ;;
esac
[ ! -e "$DATA_DIR/member.$CLUSTER" ] || fail "$DATA_DIR/member.$CLUSTER already exists" "put it elsewhere"
keep_down
# The data put aside last is the one restored. Set the time now: a copied disk may have lost its timestamps.
touch -c "${WAL_DIR:-$DATA_DIR/member/wal}"
# Move the log first: if this is interrupted, what remains does not count as any member's data.
[ ! -e "${WAL_DIR:-/none}" ] || mv -T "$WAL_DIR" "$WAL_DIR.$CLUSTER"
# The directory itself may be a mount point.
[ ! -e "$DATA_DIR/member" ] || mv "$DATA_DIR/member" "$DATA_DIR/member.$CLUSTER"
sync "$DATA_DIR"
