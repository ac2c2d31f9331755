# A container stays down if its unit does, and its engine has no policy to restart it. The container itself is kept,
# because it may be all that describes the member.
container_doubts() {
  if [ "$UNIT" = none ]; then
    for file in /etc/systemd/system/*.wants/*.service /etc/crontab /etc/cron.d/* /var/spool/cron/* /var/spool/cron/*/* /etc/rc.local; do
      if [ -f "$file" ] && starts_container "$file"; then printf '%s may start etcd\n' "$file"; fi
    done
  elif [ "$IS_QUADLET" = no ]; then
    show_starters
    starters_of_unit
  fi
}

# Whether a unit or a cron job has a command that starts a container, and names the member's.
starts_container() {
  text=$(with_scripts "$1")
  case $text in *compose* | *"$ENGINE"*) ;; *) return 1 ;; esac
  printf '%s\n' "$text" | grep -qE "(compose.* (up|start|restart)|$ENGINE( container)? (run|start|restart))([^a-z]|\$)" || return 1
  # A template such as docker-compose@etcd.service has the project only in its name.
  case $1 in */etcd.service | *"@${PROJECT_DIR##*/}.service") return 0 ;; esac
  case $text in *"${PROJECT_DIR:-$DATA_DIR}"*) return 0 ;; esac
  for name in $CONTAINERS; do ! printf '%s\n' "$text" | grep -qwF "$name" || return 0; done
  return 1
}

# The lines of a file and of the scripts that it names, without comments.
with_scripts() {
  grep -v '^ *[#;]' "$1" || return 0
  grep -oE '/(usr|opt|etc|srv|root|home|data|var|s?bin)/[[:alnum:]_./-]+' "$1" | while read -r named; do
    [ ! -f "$named" ] || [ "$(head -c 2 "$named" | tr -d '\0')" != '#!' ] || grep -v '^ *#' "$named" || true
  done
}

disable_container() {
  engine_runs || fail "$ENGINE is not running, and may start $MEMBER when it does" "on that host: systemctl start $ENGINE"
  # A generated unit cannot be disabled.
  [ "$IS_QUADLET" = no ] || systemctl mask --quiet "$UNIT"
  disable_unit
  # Without an answer, the containers would seem to be gone.
  engine ps --quiet >/dev/null
  for id in $(own_containers); do
    policy=$(restart_policy "$id")
    if [ "${policy:-no}" != no ]; then
      [ -n "$PROJECT_DIR" ] || note_policy "$id" "$policy"
      engine update --restart=no "$id" >/dev/null
    fi
    # With --rm, it may have gone meanwhile.
    engine stop -t "$KILL_AFTER" "$id" >/dev/null || [ -z "$(restart_policy "$id")" ]
  done
  persist_containers
}

note_policy() {
  labelled mkdir -p $POLICIES
  echo "$2" >"$POLICIES/$1"
  flush "$POLICIES/$1"
}
