# An etcd that is started again after its data is gone can begin an empty cluster at the same address. So
# data is taken away only if its supervisor is disabled, and an unknown supervisor is not disabled.

# The file that says so. The operator creates it, or a script that has disabled the unit.
CONFIRMED=member/supervisor-disabled
# Why `stop` was in doubt. Stopping etcd can destroy the evidence.
DOUBTED=member/supervisor-unknown

# Fails if something other than the member's unit is certain to start etcd on this data.
has_no_other_supervisor() {
  manifest=$(own_manifests | sed -n 1p)
  [ -z "$manifest" ] || fail "the kubelet starts $MEMBER again, from $manifest" \
    "move that file out of its folder, wait until etcd has exited$(confirmation)"
  for other in $(etcd_units); do
    if [ "$other" != "$(property Id)" ] && is_in_use "$other" && is_data_dir "$(directory_of "$other")"; then
      fail "$other starts $MEMBER again" "on that host: systemctl disable --now $other"
    fi
  done
}

# Fails unless the member's unit is all that starts etcd, or the operator has confirmed.
supervisor_is_known() {
  [ ! -e "$DATA_DIR/$CONFIRMED" ] || return 0
  doubt=$(doubts | sed -n 1p)
  [ -z "$doubt" ] || fail "$MEMBER may be started again: $doubt" \
    "disable whatever starts its etcd$(confirmation)"
}

confirmation() {
  [ -e "$DATA_DIR/member" ] || return 0
  printf "\nhelp: then confirm it there: \`sudo touch '%s'\`" "$(printf %s "$DATA_DIR/$CONFIRMED" | sed "s/'/'\\\\''/g")"
}

doubts() {
  [ ! -e "$DATA_DIR/$DOUBTED" ] || grep . "$DATA_DIR/$DOUBTED" || echo "its supervisor is unknown"
  {
    grep -RIlsE '^[^#;]*(bin/etcd|start etcd(\.service)?|[ =]etcd +--[^ ]*)([ ";]|$)' /etc/crontab /etc/cron.* \
      /var/spool/cron /etc/rc.local /etc/supervisor* /etc/monit* /etc/service/*/run || true
    grep -lsF "\"Source\":\"$DATA_DIR\"" /var/lib/docker/containers/*/config.v2.json || true
  } | sed 's/$/ may start etcd/'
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
    case $other in *.target) ;; *) echo "$other starts $UNIT, even if that is disabled" ;; esac
  done
}

# Whether the unit is this member's. If a wrapper hides its settings, it must not run another etcd.
is_its_unit() {
  [ "$UNIT" != none ] || return 1
  case $(property LoadState) in loaded | masked) ;; *) return 1 ;; esac
  if processes | is_any_in_unit; then return; fi
  directory=$(directory_of "$UNIT")
  case $directory in
  /*) is_data_dir "$directory" ;;
  *)
    # In a crash loop, its own process may have come back by now.
    ! find /proc/[0-9]*/fd -lname '*/member/snap/db' ! -lname "$(readlink -m "$DATA_DIR/member")/*" 2>/dev/null |
      cut -d / -f 3 | is_any_in_unit
    ;;
  esac
}

is_any_in_unit() {
  sed 's,.*,/proc/&/cgroup,' | xargs grep -qs "/$UNIT" /dev/null
}

# Whether the unit has run since the last write. A package may have left a unit that nobody uses.
ran_last() {
  written=$(stat -c %Y "$DATA_DIR/member/snap/db" 2>/dev/null) || return 1
  [ -n "$(journalctl --quiet --unit "$UNIT" --since "@$written" | head -n 1)" ]
}

disable_unit() {
  # Not every kind of unit can be disabled, so the effect is checked instead.
  said=$(systemctl disable --quiet "$UNIT" 2>&1) || true
  systemctl stop "$UNIT"
  [ "$(property LoadState)" = masked ] || ! is_in_use "$UNIT" ||
    fail "cannot disable $UNIT${said:+: $said}" "on that host: systemctl mask --now $UNIT"
}

# Makes sure that etcd does not run on the data, now or later.
keep_down() {
  pids=$(processes)
  [ "$IS_DISABLED" = yes ] || has_no_other_supervisor
  [ -z "$pids" ] || fail "process $pids works on $DATA_DIR" "stop it first"
  [ "$IS_DISABLED" = no ] || return 0
  # Only a separate log may be left, and the confirmation needs its folder.
  mkdir -p "$DATA_DIR/member"
  supervisor_is_known
  if is_its_unit; then disable_unit; fi
}
