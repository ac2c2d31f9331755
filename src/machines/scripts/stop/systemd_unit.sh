supervisor_doubts() {
  if ! is_its_unit; then
    echo "no systemd unit is known to run etcd on $DATA_DIR"
    return
  fi
  for pid in $(processes); do
    grep -qs "/$UNIT" "/proc/$pid/cgroup" || [ ! -e "/proc/$pid" ] || echo "process $pid runs outside of $UNIT"
  done
  is_in_use "$UNIT" || ran_last || echo "$UNIT is disabled, but something else may have run etcd on $DATA_DIR"
  # Only masking keeps one unit from starting another.
  [ "$(property LoadState)" != masked ] || return 0
  for other in $(property WantedBy,RequiredBy,BoundBy,UpheldBy,TriggeredBy); do
    case $other in *.target) ;; *) echo "$other starts $UNIT, even if $UNIT is disabled" ;; esac
  done
}

# Whether the unit has run since the last write. A package may have left a unit that nobody uses.
ran_last() {
  written=$(stat -c %Y "$DATA_DIR/member/snap/db" 2>/dev/null) || return 1
  [ -n "$(journalctl --quiet --unit "$UNIT" --since "@$written" | head -n 1)" ]
}

disable_supervisor() {
  is_its_unit || return 0
  said=
  # This makes systemd read all units again, which is slow.
  if is_in_use "$UNIT" || [ "$(systemctl is-enabled "$UNIT" 2>&1)" != disabled ]; then
    # Not every kind of unit can be disabled, so the effect is checked instead.
    said=$(systemctl disable --quiet "$UNIT" 2>&1) || true
  fi
  systemctl stop "$UNIT"
  [ "$(property LoadState)" = masked ] || ! is_in_use "$UNIT" ||
    fail "cannot disable $UNIT${said:+: $said}" "on that host: systemctl mask --now $UNIT"
}
