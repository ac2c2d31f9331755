unit_doubts() {
  if ! is_its_unit; then
    echo "no systemd unit is known to run etcd on $DATA_DIR"
    return
  fi
  for pid in $(processes); do
    grep -qs "/$UNIT" "/proc/$pid/cgroup" || [ ! -e "/proc/$pid" ] || echo "process $pid is running outside of $UNIT"
  done
  show_starters
  is_shown_in_use || ran_last || echo "$UNIT is disabled, but something else may have run etcd on $DATA_DIR"
  starters_of_unit
}

STARTED_BY=WantedBy,RequiredBy,BoundBy,UpheldBy,TriggeredBy,OnFailureOf,OnSuccessOf

show_starters() {
  show_unit "$UNIT" "Id,Names,ActiveState,UnitFileState,$STARTED_BY" || echo "systemctl does not show what starts $UNIT"
}

# Follows `show_starters`. Only masking keeps one unit from starting another.
starters_of_unit() {
  [ "$(shown UnitFileState)" != masked ] || return 0
  for other in $(shown "$STARTED_BY"); do
    case $other in *.target) ;; *) echo "$other starts $UNIT, even if $UNIT is disabled" ;; esac
  done
  for other in $(starters_on_disk "$(shown Names)"); do
    [ "$other" != "$(shown Id)" ] || continue
    if is_in_use "$other" || systemctl show "$other" --property WantedBy,RequiredBy,TriggeredBy | grep -q '=.'; then
      echo "$other starts $UNIT, even if $UNIT is disabled"
    fi
  done
}

# starters_on_disk NAMES: the units whose files start this one. systemd may not have read those files yet, and it does
# not tell which of a target's dependencies outlast `systemctl disable`: that removes only the links in /etc.
starters_on_disk() {
  names=$1
  pattern=$(printf '%s\n' "$names" | sed 's/\.service / /g; s/\.service$//; s/[.\\]/\\&/g; s/ /|/g')
  needs="(Wants|Requires|BindsTo|Upholds|OnFailure|OnSuccess|Unit|Service) *=(.* )?($pattern)\\.service"
  runs="Exec[A-Za-z]* *=.*systemctl( .*)? (re)?start( .*)? ($pattern)(\\.service)?"
  set --
  {
    for folder in /etc/systemd/system /run/systemd/generator* /usr/local/lib/systemd/system /usr/lib/systemd/system /lib/systemd/system; do
      ! is_merged_into_usr "$folder" || continue
      set -- "$@" "$folder"/*.* "$folder"/*.d/*.conf
      [ "$folder" != /etc/systemd/system ] || continue
      for links in "$folder"/*.wants "$folder"/*.requires "$folder"/*.upholds; do
        for name in $names; do
          if [ -L "$links/$name" ] || [ -e "$links/$name" ]; then printf '%s\n' "$links/$name"; fi
        done
      done
    done
    grep -lsE "^ *($needs|$runs)([ ;'\"]|\$)" "$@" || true
  } | while read -r path; do
    file=${path#*/systemd/*/}
    # A file in /etc replaces the one of that name elsewhere.
    override=/etc/systemd/system/$file
    [ "$path" != "$override" ] && [ -f "$override" ] && [ ! -L "$override" ] && continue
    printf '%s\n' "${file%.*/*}"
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
  stop_unit
  show_unit "$UNIT" LoadState,ActiveState,UnitFileState,WantedBy,RequiredBy
  [ "$(shown LoadState)" = masked ] || ! is_shown_in_use ||
    fail "cannot disable $UNIT${said:+: $said}" "on that host: systemctl mask --now $UNIT"
}

# Stops the unit. With KILLS_EARLY, it kills an etcd that hangs during its shutdown: a former leader can wait there for
# a peer whose host is off, and systemd would prolong the outage by its whole timeout. `ExecStop` still gets all the
# time that it needs.
stop_unit() {
  systemctl stop --no-block "$UNIT"
  stop_job=
  while :; do
    show_unit "$UNIT" Job,SubState,SendSIGKILL
    current_job=$(shown Job)
    [ -n "$current_job" ] || return 0

    # A start replaces the job, and may never finish.
    stop_job=${stop_job:-$current_job}
    [ "$current_job" = "$stop_job" ] ||
      fail "something else started $UNIT while it was stopping" "disable whatever starts it, and run the same command again"

    if [ "$KILLS_EARLY/$(shown SubState)/$(shown SendSIGKILL)" = yes/stop-sigterm/yes ]; then stop_etcd; fi
    sleep 0.05
  done
}
