# Read-only: the recent starts and exits of a member's etcd, as its supervisor recorded them.

# unit_events UNIT. Before 235, systemd does not count restarts.
unit_events() {
  show_unit "$1" ActiveState,NRestarts
  printf 'state %s\nrestarts %s\n' "$(shown ActiveState)" "$(shown NRestarts)"
  # The first restart is counted only after `RestartSec`.
  [ "$(shown NRestarts)" != 0 ] || [ "$(shown ActiveState)" = activating ] || return 0
  journalctl -q -b -o export -n 300 _PID=1 "UNIT=$1" |
    sed -n 's/^__REALTIME_TIMESTAMP=\(.*\)......$/at \1/p; s/^MESSAGE=/message /p'
}

# container_events ENGINE CONTAINER SECONDS
container_events() {
  ENGINE=$1
  engine_runs && ask_engine container inspect --format '{{.Id}} {{.State.Status}} {{.RestartCount}}' -- "$2" | {
    read -r id state restarts && [ "$restarts" != 0 ] || exit 0
    printf 'state %s\nrestarts %s\n' "$state" "$restarts"
    if [ "$ENGINE" = docker ]; then
      # Docker keeps only the host's last 256 events, and each health check makes three. The log has the earlier starts.
      ask_engine logs --timestamps --since "$3s" --tail $((LINES_READ * 10)) -- "$id" 2>&1 |
        grep -aE '"msg":"Running: "|etcdmain: etcd Version: ' | tail -n 50 |
        while read -r time _; do as_seconds logged-start "$time"; done
      set -- --since "$3s" --until 0s --format '{{.Action}} {{index .Actor.Attributes "exitCode"}} {{.Time}}'
    else
      set -- --since "$3s" --stream=false --format '{{.Status}} {{.ContainerExitCode}} {{json .Time}}'
    fi
    ask_engine events --filter "container=$id" "$@" | grep -E '^(start|died?) ' | tail -n 100 | tr -d '"' |
      while read -r action rest; do
        # Before 5.0, podman prints a date.
        case ${rest##* } in *T*) as_seconds at "${rest##* }" ;; *) echo "at ${rest##* }" ;; esac
        printf 'action %s\nstatus %s\n' "$action" "${rest%% *}"
      done
  }
}

# pod_events MANIFEST. The kubelet keeps the logs of only the last two containers, but a termination log for each one.
pod_events() {
  newest=$(find /var/log/pods -path "*_$(pod_name "$1")*/etcd/*.log" -printf '%T@ %h\n' | sort -n | tail -n 1)
  [ -n "$newest" ] || return 0
  logs=${newest#* }
  uid=${logs##*_}
  ticks=$(sed 's/.*) //' /proc/1/stat | cut -d ' ' -f 20)
  echo "booted $(($(sed -n 's/^btime //p' /proc/stat) + ticks / 100))"
  find "/var/lib/kubelet/pods/${uid%/etcd}/containers/etcd" -type f -printf 'created %Ts\n' | sort | tail -n 50
  for file in "$logs"/*.log; do
    stat -L -c 'written %Y' "$file" || continue
    as_seconds began "$(head -n 1 "$file" | cut -d ' ' -f 1)"
    tail -n "$LINES_READ" "$file" | cut -d ' ' -f 4- | messages
  done
}

# unit_log UNIT. Go's stack traces may come between a fatal error and the next start.
unit_log() {
  journal 0 -n $((LINES_READ * 3)) --unit "$1" | messages
}

# container_log ENGINE CONTAINER
container_log() {
  ENGINE=$1
  engine_runs && ask_engine logs --tail $((LINES_READ * 3)) -- "$2" 2>&1 | messages
}
