# Without a unit or a compose file, there is only the existing container to start.
start_container() {
  give_data_to_container
  since=$(date +%s)
  if [ "$UNIT" != none ]; then
    [ "$IS_QUADLET" = no ] || enable_quadlet
    enable_and_reload_unit
    request_start
  elif [ -n "$PROJECT_DIR" ]; then
    compose_up
  else
    # If the power fails after this, the engine starts the member, which by now has all that it needs.
    restore_policy
    if [ "$HOW" = restart ]; then set -- restart -t "$KILL_AFTER"; else set -- start; fi
    engine "$@" "${CONTAINERS%% *}" >/dev/null
  fi
  if [ -z "$before" ] || [ "$HOW" = restart ]; then await_container; fi
  restore_policy
  persist_containers
}

# With root as its user, the owner does not matter.
give_data_to_container() {
  [ -e "$DATA_DIR" ] || labelled install -d -m 700 "$DATA_DIR"
  if [ -n "$CONTAINER_USER" ] && [ -z "$before" ] && owner=$(numeric "${CONTAINER_USER%%:*}"); then
    for folder in "$DATA_DIR" ${WAL_DIR:+"$WAL_DIR"}; do
      [ ! -e "$folder" ] || chown -R --from=root "$owner" "$folder/"
    done
  fi
  make_log_parent
}

numeric() {
  case $1 in *[!0-9]*) id -u -- "$1" 2>/dev/null ;; *) echo "$1" ;; esac
}

# A quadlet starts at boot only by its section [Install], which a spare host lacks.
enable_quadlet() {
  systemctl unmask --quiet "$UNIT"
  systemctl daemon-reload
  property WantedBy,RequiredBy | grep -q '\.target' && return
  labelled mkdir -p /etc/systemd/system/multi-user.target.wants
  ln -sf "/run/systemd/generator/$UNIT" /etc/systemd/system/multi-user.target.wants
}

# Compose makes a new container only if the file or its image has changed.
compose_up() {
  if [ -n "$before" ] && [ "$HOW" = start ] && [ "$(restart_policy "${CONTAINERS%% *}")" != no ]; then return; fi
  HOW=restart
  # An interrupted recreation leaves a second container, whose name would be in the way.
  [ "$(own_containers | wc -l)" -lt 2 ] || for id in $(own_containers); do
    [ "$(engine container inspect --format '{{.State.Status}}' "$id")" != created ] || engine rm "$id" >/dev/null
  done
  set -- up --no-deps --no-build
  # The first version of compose lacks the option, and pulls no image that is there.
  ! docker_compose up --help | grep -q -e --pull || set -- "$@" --pull never
  old=$(own_containers)
  # A stop has taken the restart policy away. Only a container with today's settings may get it back, and it must do so
  # before it starts: from then on, the step counts as done.
  if [ -z "$before" ]; then set -- "$@" --no-start; else set -- "$@" --detach; fi
  told=$(project "$@" -- "$SERVICE" 2>&1) || { printf '%s\n' "$told" | tail -n 3 >&2 && return 1; }
  CONTAINERS=$(service_container)
  [ "$(restart_policy "$CONTAINERS")" != no ] || engine update --restart="$POLICY" "$CONTAINERS" >/dev/null
  # This starts a stopped container too. A running one that was just made needs nothing more.
  if [ -z "$before" ] || [ "$CONTAINERS" = "$old" ]; then engine restart "$CONTAINERS" >/dev/null; fi
}

# `compose ps` also lists what `compose run` has left of the service.
service_container() {
  for id in $(project ps --all --quiet -- "$SERVICE" 2>/dev/null); do
    one_off=$(engine container inspect --format '{{index .Config.Labels "com.docker.compose.oneoff"}}' "$id") || continue
    [ "$one_off" = True ] || echo "$id"
  done
}

# The project's `.env` may set that variable, which would remove the containers of other files.
project() (
  export COMPOSE_REMOVE_ORPHANS=false
  eval "docker_compose $COMPOSE_OPTIONS \"\$@\""
)

restore_policy() {
  for note in "$POLICIES"/*; do
    case " $CONTAINERS " in *" ${note##*/} "*) ;; *) continue ;; esac
    [ "$(restart_policy "${note##*/}")" != no ] || engine update --restart="$(cat "$note")" "${note##*/}" >/dev/null
    rm "$note"
  done
}

# An open WAL shows that etcd has passed its startup checks. A start that is only slow goes on by itself.
await_container() {
  round=0 deadline=$(($(date +%s) + 60))
  while [ "$(date +%s)" -le "$deadline" ]; do
    round=$((round + 1))
    [ -z "$(new_process)" ] || return 0
    if [ $((round % 4)) = 0 ] && has_exited; then
      container_log 2>&1 | last_words
      exit "$EXITED"
    fi
    sleep 0.25
  done
}

has_exited() {
  if [ "$UNIT" = none ]; then
    [ "$(engine container inspect --format '{{.State.Status}}' "${CONTAINERS%% *}")" != running ]
  else
    [ -z "$(property Job)" ] && [ "$(property ActiveState)" != active ]
  fi
}

container_log() {
  [ "$UNIT" = none ] || journalctl -q -o cat --unit "$UNIT" --since "@$since"
  for id in $(own_containers); do engine logs --tail 50 "$id" || true; done
}
