lock_host
aside=$DATA_DIR/member.$SUFFIX
found=$(data)
if [ -e "$aside" ]; then
  # An earlier run has done it, and a new member may be here by now.
  [ "$found" != "its data" ] || fail "$aside already exists" "put it elsewhere"
elif [ "$found" = "no data" ]; then
  echo "$DATA_DIR has no data of $MEMBER: nothing is put aside"
  exit
else
  [ "$found" != "a log that cannot be read" ] || fail "$DATA_DIR has $found" "see whether its disk can be read"
  [ "$found" != "the data of another member" ] ||
    fail "$DATA_DIR has $found, and not that of $MEMBER" "write where its data is: host.dataDir"
  keep_down
  # Move the log first: if this is interrupted, what remains does not count as any member's data.
  [ ! -e "$WAL_DIR" ] || mv -T "$WAL_DIR" "${WAL_DIR%/}.$SUFFIX"
  mkdir -p "$DATA_DIR/member"
  mv -T "$DATA_DIR/member" "$aside"
fi
echo "the data of $MEMBER is kept in $aside${WAL_DIR:+ and ${WAL_DIR%/}.$SUFFIX}"
