lock_host
aside=$DATA_DIR/member.$SUFFIX
found=$(data)
if [ -e "$aside" ]; then
  # An earlier run has done it, and a new member may be here by now.
  [ "$found" != whole ] || fail "$aside already exists" "move that directory elsewhere"
elif [ "$found" = empty ]; then
  echo "$DATA_DIR has no data of $MEMBER: there is nothing to rename"
  exit
else
  [ "$found" != unreadable ] || fail "$DATA_DIR has $(in_words "$found")" "check that the disk is readable"
  [ "$found" != foreign ] ||
    fail "$DATA_DIR has $(in_words "$found"); expected the data of $MEMBER" \
      "correct host.dataDir or, if nobody needs that data, stop the etcd that uses it, and run: mv $DATA_DIR/member $DATA_DIR/member.old"
  keep_down
  # Move the log first: if this is interrupted, what remains does not count as any member's data.
  [ ! -e "$WAL_DIR" ] || mv -T "$WAL_DIR" "${WAL_DIR%/}.$SUFFIX"
  labelled mkdir -p "$DATA_DIR/member"
  mv -T "$DATA_DIR/member" "$aside"
fi
echo "the data of $MEMBER is kept in $aside${WAL_DIR:+ and ${WAL_DIR%/}.$SUFFIX}"
