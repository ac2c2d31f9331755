lock_host
pids=$(processes)
[ -z "$pids" ] || fail "process $pids is using $DATA_DIR" "stop that process first"
found=$(data)
case $found in
# An earlier run has done it.
empty | foreign) exit ;;
unreadable) fail "$DATA_DIR has $(in_words "$found")" "check that the disk is readable" ;;
esac
keep_down
# A cluster that was recovered in place has kept its id, so an earlier recovery may have used these names.
if [ -e "$DATA_DIR/member.$CLUSTER" ]; then
  # Anything else may be left from a failed start, after this very recovery has put the real data aside.
  [ "$found" = whole ] ||
    fail "$DATA_DIR has $(in_words "$found"), and member.$CLUSTER already exists" \
      "decide which of member and member.$CLUSTER to restore, and move the other directory elsewhere"
  older=$CLUSTER.old-$(date +%s)
  [ ! -e "${WAL_DIR:-/none}.$CLUSTER" ] || mv -T "$WAL_DIR.$CLUSTER" "$WAL_DIR.$older"
  mv -T "$DATA_DIR/member.$CLUSTER" "$DATA_DIR/member.$older"
  echo "the data of an earlier recovery is kept in $DATA_DIR/member.$older"
fi
# The data put aside last is the one restored. Set the time now: a copied disk may have lost its timestamps.
touch -c "${WAL_DIR:-$DATA_DIR/member/wal}"
# Move the log first: if this is interrupted, what remains does not count as any member's data.
[ ! -e "${WAL_DIR:-/none}" ] || mv -T "$WAL_DIR" "$WAL_DIR.$CLUSTER"
# The directory itself may be a mount point.
[ ! -e "$DATA_DIR/member" ] || mv "$DATA_DIR/member" "$DATA_DIR/member.$CLUSTER"
