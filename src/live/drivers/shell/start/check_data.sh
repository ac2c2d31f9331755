# Sets `found` to the state of the data directory, and fails if the member must not start on it.
# A new member may start without data. An existing member needs its own data.
may_start() {
  found=$(data)
  case $IS_NEW/$found in
  */whole | yes/empty | yes/empty-log | yes/without-log) return ;;
  esac
  [ "$IS_RESTORED" = no ] ||
    fail "$DATA_DIR has $(in_words "$found"); expected the restored data of $MEMBER" \
      "run etcdplan apply again, and run each script that it shows"
  case $IS_NEW/$found in
  yes/* | */foreign)
    fail "$DATA_DIR has $(in_words "$found"); expected the data of $MEMBER" \
      "check that the host, host.unit and host.dataDir are correct for $MEMBER; if nobody needs that data, stop the etcd that uses it, and run: mv $DATA_DIR/member $DATA_DIR/member.old"
    ;;
  */unreadable) fail "$DATA_DIR has $(in_words "$found")" "check that the disk is readable" ;;
  */without-log)
    fail "$DATA_DIR has $(in_words "$found")" \
      "if the log (WAL) is in another directory, set host.walDir; if the log is lost: etcdplan plan --replace $MEMBER"
    ;;
  *)
    fail "$MEMBER has lost its data, including the record of its raft votes: $DATA_DIR has $(in_words "$found")" \
      "check that the disk is mounted; if the data is lost, replace the member: etcdplan plan --replace $MEMBER"
    ;;
  esac
}
