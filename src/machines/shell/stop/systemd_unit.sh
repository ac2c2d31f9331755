unit_doubts() {
  if ! is_its_unit; then
    echo "no systemd unit is known to run etcd on $DATA_DIR"
    return
  fi
  for pid in $(processes); do
    grep -qs "/$UNIT" "/proc/$pid/cgroup" || [ ! -e "/proc/$pid" ] || echo "process $pid is running outside of $UNIT"
  done
  is_in_use "$UNIT" || ran_last || echo "$UNIT is disabled, but something else may have run etcd on $DATA_DIR"
  starters_of_unit
}

# Only masking keeps one unit from starting another.
starters_of_unit() {
  [ "$(property UnitFileState)" != masked ] || return 0
  for other in $(property WantedBy,RequiredBy,BoundBy,UpheldBy,TriggeredBy,OnFailureOf,OnSuccessOf); do
    case $other in *.target) ;; *) echo "$other starts $UNIT, even if $UNIT is disabled" ;; esac
  done
  for name in $(property Names); do
    for other in $(starters_on_disk "$name"); do
      [ "$other" != "$(property Id)" ] || continue
      if is_in_use "$other" || systemctl show "$other" --property WantedBy,RequiredBy,TriggeredBy | grep -q '=.'; then
        echo "$other starts $UNIT, even if $UNIT is disabled"
      fi
    done
  done
}

# The units whose files start this one. systemd may not have read those files yet, and it does not tell which of a
# target's dependencies outlast `systemctl disable`: that removes only the links in /etc.
starters_on_disk() {
  pattern=$(printf %s "${1%.service}" | sed 's/[.\\]/\\&/g')
  needs="(Wants|Requires|BindsTo|Upholds|OnFailure|OnSuccess|Unit|Service) *=(.* )?$pattern\\.service"
  runs="Exec[A-Za-z]* *=.*systemctl( .*)? (re)?start( .*)? $pattern(\\.service)?"
  for folder in /etc/systemd/system /run/systemd/generator* /usr/local/lib/systemd/system /usr/lib/systemd/system /lib/systemd/system; do
    {
      grep -lsE "^ *($needs|$runs)([ ;'\"]|\$)" "$folder"/*.* "$folder"/*.d/*.conf || true
      [ "$folder" = /etc/systemd/system ] || find "$folder"/*.wants "$folder"/*.requires "$folder"/*.upholds -name "$1" 2>/dev/null || true
    } | while read -r file; do
      file=${file#"$folder"/}
      # A file in /etc replaces the one of that name elsewhere.
      [ "$folder" != /etc/systemd/system ] && [ -f "/etc/systemd/system/$file" ] && [ ! -L "/etc/systemd/system/$file" ] && continue
      printf '%s\n' "$file" | sed 's,\.[a-z]*/.*,,'
    done
  done
}

# Whether the unit has run since the last write. A package may have left a unit that nobody uses.
ran_last() {
  written=$(stat -c %Y "$DATA_DIR/member/snap/db" 2>/dev/null) || return 1
  [ -n "$(journalctl --quiet --unit "$UNIT" --since "@$written" | head -n 1)" ]
}

disable_unit() {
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
