# What a container's restart policy was before a stop, by its id. Only the engine has it otherwise.
POLICIES=/var/lib/etcdplan/restart-policies

# Root's own settings may name the engine of another host. A process that stays behind must not keep the host's lock.
locally() {
  env -u DOCKER_CONTEXT -u CONTAINER_HOST DOCKER_HOST=unix:///var/run/docker.sock "$@" 9<&-
}

engine() {
  locally "$ENGINE" "$@"
}

# Any call of `docker` would start a stopped daemon through its socket, and with it the containers.
engine_runs() {
  [ "$ENGINE" != docker ] || [ -n "$(docker_daemons)" ]
}

# A rootless daemon, or one inside a container, has other namespaces.
docker_daemons() {
  grep -lsxE 'dockerd(-current)?' /proc/[0-9]*/comm | while read -r name; do
    own=${name%/comm}
    [ "$(readlink "$own/ns/pid" "$own/ns/user")" != "$(readlink /proc/self/ns/pid /proc/self/ns/user)" ] || echo "$own"
  done
}

# The ids of those of the member's containers that exist now. A unit may have made a new one since the probe.
own_containers() {
  [ -n "$CONTAINERS" ] || return 0
  # shellcheck disable=SC2086 # there may be several
  engine container inspect --format '{{.Id}}' $CONTAINERS 2>/dev/null | sort -u
}

# Prints nothing if the container is gone.
restart_policy() {
  engine container inspect --format '{{with .HostConfig.RestartPolicy}}{{.Name}}:{{.MaximumRetryCount}}{{end}}' "$1" 2>/dev/null |
    sed 's/:0$//'
}

# An engine spreads a container over many files, and syncs few of them. Before 8.24, `sync` has no options.
persist_containers() {
  [ ! -w "$STORE" ] || sync -f "$STORE" 2>/dev/null || sync "$STORE"
}

docker_compose() {
  if engine compose version >/dev/null 2>&1; then engine compose "$@"; else locally docker-compose "$@"; fi
}
