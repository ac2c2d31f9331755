# A new member may start without data. An existing member needs its own data.
may_start() {
  found=$(data)
  case $IS_NEW/$found in
  */"its data" | yes/"no data" | yes/"an empty log" | yes/"data without a log") return ;;
  esac
  [ "$IS_RESTORED" = no ] ||
    fail "$DATA_DIR has $found, and not what is restored for $MEMBER" \
      "run etcdplan apply again, and each script that it shows"
  case $IS_NEW/$found in
  yes/* | */"the data of another member")
    fail "$DATA_DIR has $found, and not that of $MEMBER" \
      "see whether this is its host, host.unit its unit, and host.dataDir its directory; if nobody needs that data: stop its etcd, and mv $DATA_DIR/member $DATA_DIR/member.old"
    ;;
  */"a log that cannot be read") fail "$DATA_DIR has $found" "see whether its disk can be read" ;;
  */"data without a log")
    fail "$DATA_DIR has $found" \
      "write host.walDir if it is elsewhere; if it is lost: etcdplan plan --replace $MEMBER"
    ;;
  *)
    fail "$MEMBER has lost its data, and with it its votes: $DATA_DIR has $found" \
      "see whether its disk is mounted; if it is lost, replace the member: etcdplan plan --replace $MEMBER"
    ;;
  esac
}
