lock_host
pids=$(processes)
[ -z "$pids" ] || fail "process $pids is using $DATA_DIR" "stop that process first"
found=$(data)
case $found in
empty)
  [ "$UNIT" = none ] && [ -z "${is_guess:-}" ] ||
    echo "$DATA_DIR has no data: if the data of $MEMBER is elsewhere, delete it manually"
  ;;
foreign)
  fail "$DATA_DIR has the data of another member; expected the data of $MEMBER" \
    "if nobody needs that data, stop the etcd that uses it, and run: mv $DATA_DIR/member $DATA_DIR/member.old"
  ;;
without-log)
  keep_down
  mv "$DATA_DIR/member" "$DATA_DIR/member.old-$(date +%s)"
  ;;
whole | empty-log | without-database)
  keep_down
  # The directory itself may be a mount point. Rename first, so that etcd cannot start on half-deleted data.
  [ ! -e "$DATA_DIR/member" ] || mv "$DATA_DIR/member" "$DATA_DIR/removed"
  [ -z "$WAL_DIR" ] || find "$WAL_DIR" -mindepth 1 -delete
  ;;
*) fail "$DATA_DIR has $(in_words "$found")" "check that the disk is readable" ;;
esac
rm -rf "$DATA_DIR/removed"
