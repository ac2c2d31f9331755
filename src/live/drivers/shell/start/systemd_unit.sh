start_unit() {
  enable_and_reload_unit
  give_data_to_unit
  since=$(date +%s)
  request_start
  # The systemd job ends when etcd is ready or has failed once. Without a quorum etcd is never ready, so an
  # open WAL also counts: it shows that etcd has passed its startup checks.
  began=$(date +%s)
  while [ "$(date +%s)" -le $((began + 30)) ]; do
    show_unit "$UNIT" InvocationID,Job,MainPID
    [ -n "$(shown Job)" ] || break
    opened=$(find "/proc/$(shown MainPID)/fd" -lname '*.wal' 2>/dev/null || true)
    if [ -n "$opened" ]; then
      [ "$(date +%s)" -le $((began + 2)) ] || break
      # A learner may now stall for 7 s, which the run ends with a restart.
      if [ "$IS_NEW" = yes ] && has_installed_snapshot; then break; fi
    fi
    sleep 0.05
  done
  invocation=$(shown InvocationID)
  # A unit without `Type=notify` has no job left by the time its etcd exits.
  show_unit "$UNIT" Job,ActiveState,SubState
  case $(shown Job)/$(shown ActiveState)/$(shown SubState) in
  /active/running | [0-9]*) ;;
  *)
    # Before 232, a start has no id.
    if [ -n "$invocation" ]; then
      journalctl -q -o cat "INVOCATION_ID=$invocation" + "_SYSTEMD_INVOCATION_ID=$invocation"
    else
      journalctl -q -o cat --unit "$UNIT" --since "@$since"
    fi | last_words
    return "$EXITED"
    ;;
  esac
}

# Returns once the old process has ended. Until then, its open WAL and its settings would pass for those of the new one.
request_start() {
  old_pid=0 # as systemd has it for no process
  [ "$HOW" = start ] || old_pid=$(property MainPID)
  systemctl reset-failed "$UNIT" 2>/dev/null || true
  systemctl "$HOW" --no-block "$UNIT"
  while :; do
    show_unit "$UNIT" ActiveState,Job
    [ -n "$(shown Job)" ] || break
    [ -e "/proc/$old_pid" ] || [ "$(shown ActiveState)" = deactivating ] || break
    [ "$(date +%s)" -lt $((since + 600)) ] ||
      fail "$UNIT has not stopped within 10 minutes, and its $HOW is still queued" "on that host: systemctl list-jobs"
    sleep 0.1
  done
}

enable_and_reload_unit() {
  # A new member is ready only when it has caught up, and systemd would kill it after 90 seconds.
  long_start=/run/systemd/system/$UNIT.d/zz-long-start.conf
  if [ ! -s "$long_start" ]; then
    labelled mkdir -p "${long_start%/*}"
    printf '[Service]\nTimeoutStartSec=0\n' >"$long_start"
  fi
  case $(systemctl is-enabled "$UNIT" 2>&1 || true) in
  enabled | static | generated | transient) ;;
  *) systemctl enable --quiet --no-reload "$(property Id)" ;;
  esac
  systemctl daemon-reload
  # Once etcd runs, the step counts as done, even if this script is cut off.
  persist
}

give_data_to_unit() {
  show_unit "$UNIT" User,DynamicUser
  owner=$(shown User)
  is_dynamic=$(shown DynamicUser)
  # A dynamic user exists only while its unit runs, unless the host has one of that name.
  [ "$is_dynamic" != yes ] || is_static passwd "$owner" || owner=
  group=$(id -g "${owner:-root}")
  [ -e "$DATA_DIR/member" ] || labelled install -d -m 700 -o "${owner:-root}" -g "$group" "$DATA_DIR"
  make_log_parent
  [ "$is_dynamic" = yes ] && [ -z "$(processes)" ] || return 0
  # Restored and moved data may still be root's. systemd gives a state directory to the user with all that is in it,
  # but takes the owner of the directory for that of all its files.
  for folder in "$DATA_DIR" ${WAL_DIR:+"$WAL_DIR"}; do
    [ -z "$owner" ] || [ ! -e "$folder" ] || chown -R "$owner:$group" "$folder/"
  done
  for state in $(property StateDirectory); do
    state=/var/lib/${state%%:*}/
    [ -n "$owner" ] || [ ! -e "$state" ] || chown -R --reference="$state" "$state"
  done
}
