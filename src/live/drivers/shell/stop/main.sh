lock_host
found=$(data)
if [ "$found" = foreign ]; then
  echo "$MEMBER is not here: $DATA_DIR has the data of another member"
  exit
fi
if [ "$IS_DISABLED" = no ]; then
  has_no_other_supervisor
  # Ask first: a unit that is disabled no longer shows that it was in use.
  doubt=$(doubts | sed -n 1p)
  if [ "$found" != empty ]; then
    if [ -n "$doubt" ]; then (supervisor_is_known) 2>&1 || true; fi
    # Only a separate log may be left, and the note needs its folder.
    if [ ! -e "$DATA_DIR/member" ] && labelled mkdir -p "$DATA_DIR/member"; then
      chown --reference="$DATA_DIR" "$DATA_DIR/member" || true
    fi
  fi
  # After a power cut before the note below, nothing would record that this unit was the only thing that starts etcd.
  if [ -z "$doubt" ] && touch "$DATA_DIR/$CONFIRMED" 2>/dev/null; then
    # The same holds after a failure, if the unit is disabled by then.
    withdraw() { [ -n "$(supervisor_doubts)" ] || rm -f "$DATA_DIR/$CONFIRMED"; }
    trap withdraw EXIT
  fi
  disable_supervisor
  trap persist EXIT
  if [ -z "$doubt" ]; then note=$CONFIRMED; else note=$DOUBTED; fi
  # A full or broken disk must not keep etcd running.
  [ ! -e "$DATA_DIR/member" ] || printf %s "$doubt" >"$DATA_DIR/$note" || echo "cannot write $DATA_DIR/$note"
fi
stop_etcd
