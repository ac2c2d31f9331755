lock_host
[ -z "${is_guess:-}" ] || echo "cannot find what started $MEMBER: make sure that it does not start again at the next boot"
if [ "$(data)" = "the data of another member" ]; then
  echo "$MEMBER is not here: $DATA_DIR has the data of another member"
  exit
fi
if [ "$UNIT" != none ]; then
  in_unit=$(for pid in $(processes); do grep -l "/$UNIT" "/proc/$pid/cgroup" || true; done)
  if [ -n "$in_unit" ] || ! systemctl is-active --quiet "$UNIT"; then
    systemctl disable --quiet --now "$UNIT"
  else
    echo "$UNIT does not use the data of $MEMBER, and is left running"
  fi
fi
stop_etcd
