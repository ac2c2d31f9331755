# What Docker and podman have. Only `version_in_image` and `unpack_image` make a container, and they remove it again.
# The errors of compose and quadlet may quote a secret, so they must not reach the log for bug reports.

ask_engine() {
  locally timeout 30 "$ENGINE" "$@"
}

engines() {
  for ENGINE in docker podman; do
    command -v $ENGINE >/dev/null || continue
    # podman would set its storage up if it has never been used.
    [ $ENGINE = docker ] || [ -d /var/lib/containers/storage ] || [ -d /run/libpod ] || continue
    echo "engine $ENGINE"
    if engine_runs && ids=$(ask_engine ps --all --quiet); then
      echo up
      # shellcheck disable=SC2086 # there may be several
      [ -z "$ids" ] || ask_engine container inspect --format '{{json .}}' $ids | sed -n '/etcd/Is/^/container /p'
    elif [ $ENGINE = docker ]; then
      grep -lsi etcd "$(docker_root)"/containers/*/config.v2.json | while read -r file; do
        printf 'container {"HostConfig":%s,%s\n' "$(cat "${file%/*}/hostconfig.json")" "$(sed 's/^{//' "$file")"
      done
    fi
    [ $ENGINE != docker ] || compose_files
    printf 'store %s\n' "$("${ENGINE}_root")"
  done
}

# Not in /home: root must not run a file that any user could have put there.
compose_files() {
  for top in /opt /srv /etc /root /data /usr/local; do
    grep -ls etcd "$top"/*compose.y*ml "$top"/*/*compose.y*ml "$top"/*/*/*compose.y*ml | sed 's/^/compose /'
  done
}

docker_root() {
  {
    systemctl show --property ExecStart docker.service | sed -n 's/.*--data-root[= ]\([^ ;]*\).*/\1/p'
    sed -n 's/.*"data-root" *: *"\([^"]*\)".*/\1/p' /etc/docker/daemon.json
    echo /var/lib/docker
  } | head -n 1
}

podman_root() {
  { sed -n 's/^ *graphroot *= *"\([^"]*\)".*/\1/p' /etc/containers/storage.conf; echo /var/lib/containers/storage; } | head -n 1
}

# volume ENGINE NAME: what the engine says, or else the folder that a plain volume has or will get.
volume() {
  ENGINE=$1
  if ! engine_runs; then
    folder=$(docker_root)/volumes/$2
    grep -qs '"MountDevice":"[^"]' "$folder/opts.json" || printf 'folder %s\n' "$folder/_data"
  elif found=$(ask_engine volume inspect --format '{{json .}}' -- "$2"); then
    printf 'volume %s\n' "$found"
  else
    if [ "$ENGINE" = docker ]; then all='{{.DockerRootDir}}/volumes'; else all='{{.Store.VolumePath}}'; fi
    all=$(ask_engine info --format "$all") && printf 'folder %s\n' "$all/$2/_data"
  fi
}

# image ENGINE NAME
image() {
  ENGINE=$1
  ask_engine image inspect --format '{{json .}}' -- "$2"
}

# engine_images ENGINE [IMAGE]: the last line tells an empty list from none. IMAGE is known to be there.
engine_images() {
  ENGINE=$1
  ask_engine images --digests --format 'row {{.Repository}} {{.Tag}} {{.Digest}}' && printf '%s\n' "${2:--}"
}

# version_in_image ENGINE IMAGE PROGRAM PID [FLAG...]: like `version`. That container has no volume and no network.
version_in_image() {
  ENGINE=$1 image=$2 inside=$3 pid=$4
  shift 4
  if [ -n "$pid" ]; then
    said=$(version "/proc/$pid/exe" "$@") && printf '%s\n' "$said" && return
  fi
  alone() { ask_engine run --rm --network none --entrypoint "$inside" "$image" --version "$@"; }
  alone "$@" 2>&1 || alone
}

# compose_check FILES SERVICE OPTION...: compose keeps a container whose label has this hash.
compose_check() {
  ENGINE=docker named=$1 service=$2
  shift 2
  docker_compose "$@" config --quiet 2>/dev/null || printf 'rejected %s\n' "$named"
  docker_compose "$@" config "--hash=$service" 2>/dev/null | sed 's/.* /hash /'
}

# compose_accepts FILE BASE64 OPTION...: whether compose would accept the project if that file had this text.
compose_accepts() {
  ENGINE=docker named=$1 text=$2 input=-
  shift 2
  ! is_compose_1 || input=/dev/stdin
  for option; do
    shift
    case $option in
    "--file=$named") option=--file=$input ;;
    --project-directory=*) [ -d "${option#*=}" ] || option=--project-directory=/ ;;
    esac
    set -- "$@" "$option"
  done
  printf %s "$text" | base64 -d | docker_compose "$@" config --quiet 2>/dev/null || printf 'edit-rejected %s\n' "$named"
}

# compose_container ID IMAGE: the id of the file's image, and the files that only the container has.
compose_container() {
  ENGINE=docker
  ask_engine image inspect --format 'image {{.Id}}' -- "$2"
  ask_engine diff "$1" | head -n 1000
  ! is_compose_1 || image docker "$2" | grep -q '"ContainerConfig"' || echo too-old
}

is_compose_1() {
  command -v docker-compose >/dev/null && docker_compose version --short | grep -q '^1\.'
}

# quadlet_check FILE UNIT: podman makes no unit of a file with an error.
quadlet_check() {
  generator=/usr/lib/systemd/system-generators/podman-system-generator
  [ ! -x $generator ] || $generator --dryrun 2>/dev/null | grep -qxF -- "---$2---" || printf 'no-unit %s\n' "$1"
}

# container_account UID: like `account`. The folders above a mount do not matter, and the groups are not known, so only
# a file that is private to another user counts as unreadable.
container_account() {
  user=root container_user=$1
  as_etcd() { "$@"; }
  etcd_may() {
    [ "$1" != -r ] || [ -z "$(find -L "$2" -maxdepth 0 ! -uid "$container_user" ! -perm /044)" ] || return 1
    test "$@"
  }
}

# unpack_image FOLDER ENGINE IMAGE: copies etcd's programs from an image. By its id, a missing image is never pulled.
unpack_image() {
  ENGINE=$2
  [ ! -e "$1/unpacked" ] && engine_runs && image=$(engine image inspect --format '{{.Id}}' -- "$3") || return 0
  id=$(engine create --network none --entrypoint none "$image") || return 0
  for name in etcd etcdutl etcdctl; do
    [ $name != etcdctl ] || [ ! -e "$1/etcdutl" ] || break
    for folder in /usr/local/bin /usr/bin /bin ''; do
      rm -rf "${1:?}/$name"
      engine cp "$id:$folder/$name" "$1/$name" && [ -f "$1/$name" ] && [ ! -L "$1/$name" ] && break
    done
  done
  engine rm --volumes "$id"
  touch "$1/unpacked"
}
