# An etcd that is started again after its data is gone can begin an empty cluster at the same address. So
# data is taken away only if its supervisor is disabled, and an unknown supervisor is not disabled.

# The file that says so. The operator creates it, or a script that has disabled the unit.
CONFIRMED=member/supervisor-disabled
# Why `stop` was in doubt. Stopping etcd can destroy the evidence.
DOUBTED=member/supervisor-unknown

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
    grep -lsF "\"Source\":\"$DATA_DIR\"" /var/lib/docker/containers/*/config.v2.json | while read -r file; do
      is_own_container "$file" || echo "$file"
    done
  } | sed 's/$/ may start etcd/'
  supervisor_doubts
}

# is_own_container FILE: whether this file of Docker's describes a container of the member.
is_own_container() {
  for name in $CONTAINERS; do ! grep -qF -e "\"ID\":\"$name\"" -e "\"Name\":\"/$name\"" "$1" || return 0; done
  return 1
}

# Each kind of supervisor has these two functions.
supervisor_doubts() {
  "${SUPERVISOR}_doubts"
}

disable_supervisor() {
  "disable_$SUPERVISOR"
}

# Makes sure that etcd does not run on the data, now or later.
keep_down() {
  pids=$(processes)
  [ "$IS_DISABLED" = yes ] || has_no_other_supervisor
  [ -z "$pids" ] || fail "process $pids is using $DATA_DIR" "stop that process first"
  [ "$IS_DISABLED" = no ] || return 0
  # Only a separate log may be left, and the confirmation needs its folder.
  labelled mkdir -p "$DATA_DIR/member"
  supervisor_is_known
  disable_supervisor
  # The data may be on another disk, and must not be gone before this has reached its own.
  persist
}
