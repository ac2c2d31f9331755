# A container stays down if its unit does, and its engine has no policy to restart it. The container itself is kept,
# because it may be all that describes the member.
container_doubts() {
  if [ "$UNIT" = none ]; then
    # `compose up` or `docker start` may run at boot, or from cron.
    grep -RIlsE "^[^#;]*(compose.* (up|start|restart)|$ENGINE( container)? (re)?start)( |\$)" \
      /etc/systemd/system/*.wants /etc/crontab /etc/cron.* /var/spool/cron /etc/rc.local | while read -r file; do
      if names_container "$file"; then printf '%s may start etcd\n' "$file"; fi
    done
  elif [ "$IS_QUADLET" = no ]; then
    starters_of_unit
  fi
}

# A template such as docker-compose@etcd.service has the project only in its name.
names_container() {
  case $1 in *"@${PROJECT_DIR##*/}.service") return 0 ;; esac
  [ -z "$PROJECT_DIR" ] || ! grep -qF -- "$PROJECT_DIR" "$1" || return 0
  for name in $CONTAINERS; do ! grep -qwF "$name" "$1" || return 0; done
  return 1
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
    engine stop -t 30 "$id" >/dev/null || [ -z "$(restart_policy "$id")" ]
  done
}

note_policy() {
  mkdir -p $POLICIES
  echo "$2" >"$POLICIES/$1"
  sync "$POLICIES/$1" $POLICIES
}
