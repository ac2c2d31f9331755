# Read-only. Each function prints raw evidence as "name value" lines, and decides nothing. Whatever may hold
# any byte is in Base64.
export LC_ALL=C

encoded() {
  printf '%s ' "$1"
  base64 -w 0 <"$2"
  echo
}

machine() {
  read -r name </proc/sys/kernel/hostname
  read -r id </etc/machine-id
  read -r uptime _ </proc/uptime
  printf 'name %s\nid %s\nuptime %s\n' "$name" "$id" "$uptime"
  date '+time %s%3N'
}

# The processes that have a database of etcd open.
databases() {
  find /proc/[0-9]*/fd -lname '*/snap/db' -printf '%p %l\n' | while read -r open name; do
    process=${open%/fd/*}
    printf 'pid %s\nname %s\n' "${process#/proc/}" "$name"
    stat -L -c 'file %d:%i' "$open"
    # shellcheck disable=SC3013 # dash, bash and busybox all have -ef
    [ "$process/root" -ef / ] || echo contained
    read -r line <"$process/stat" && printf 'stat %s\n' "${line##*) }"
    while read -r line; do printf 'cgroup %s\n' "$line"; done <"$process/cgroup"
    encoded arguments "$process/cmdline"
    encoded environment "$process/environ"
  done
}

kubelets() {
  grep -lsx kubelet /proc/[0-9]*/comm | while read -r name; do encoded arguments "${name%comm}cmdline"; done
}

# The files of the units that may have to do with etcd.
unit_files() {
  set -- /etc/systemd/system /run/systemd/system /run/systemd/transient /usr/local/lib/systemd/system \
    /usr/lib/systemd/system /lib/systemd/system
  for folder; do
    printf '%s\n' "$folder"/*etcd*.service "$folder"/*.wants/*etcd*.service
    grep -lsE '^[[:space:]]*ExecStart[[:space:]]*=.*etcd' "$folder"/*.service "$folder"/*.service.d/*.conf
  done
}

units() {
  systemctl show --property Id,Names,LoadState,ActiveState,UnitFileState,MainPID,WantedBy,RequiredBy -- "$@"
}

# No private key leaves the host.
files() {
  for file; do
    # shellcheck disable=SC3013 # as above
    [ -f "$file" ] || [ "$file" -ef /dev/null ] || continue
    about=$(stat -L -c '%s %.3Y' "$file")
    printf 'path %s\nabout %s\nreal ' "$file" "$about"
    readlink -f "$file"
    if [ "${about% *}" -le 262144 ] && ! grep -q 'BEGIN.*PRIVATE KEY' "$file"; then encoded text "$file"; fi
  done
}

# The lines of any text file that mention force-new-cluster, each with the next one.
mentions() {
  for file; do
    [ -f "$file" ] || continue
    printf 'path %s\n' "$file"
    grep -Ii -A 1 'force[-_]new[-_]cluster' "$file" | sed 's/^/line /'
  done
}

# directory DATA-DIR WAL-DIR
directory() (
  DATA_DIR=$1 WAL_DIR=$2 IDS=
  printf 'real %s\nstate ' "$(readlink -m "$1")"
  data
  printf 'log %s\n' "${begin:-}"
  stat -L -c 'file %d:%i' "$1/member/snap/db"
  for old in "$1"/member.*/snap; do
    old=${old%/snap}
    [ ! -e "$old" ] || printf 'aside %s\n' "${old##*/}"
  done
)

# account USER GROUP [GROUP...]: makes `as_etcd` run a command as the unit does.
account() {
  user=$1 group=$2
  shift 2
  as_etcd() { "$@"; }
  [ "$user" != root ] || return 0
  groups=$(id -G "$user") || echo missing
  for name in $group "$@"; do
    number=$(getent group "$name" | cut -d : -f 3)
    [ -n "$number" ] || echo missing
    groups="$groups $number"
  done
  groups=$(echo "$groups" | tr ' ' ,)
  as_etcd() { setpriv --reuid "$user" --regid "${group:-${groups%%,*}}" --groups "$groups" "$@"; }
  as_etcd true || { echo unusable && as_etcd() { "$@"; }; }
}

# space DATA-DIR WAL-DIR
space() {
  disk=$(existing "$1")
  df -P -k "$disk" | sed -n '2s/^/df /p'
  [ ! -e "$1/member" ] || du -H -s -k "$1/member" ${2:+"$2"} | sed 's/^/du /'
  [ ! -e "$1/member.partial" ] || du -s -k "$1/member.partial" | sed 's/^/du /'
  for folder in "${1%/}" ${2:+"${2%/}"}; do
    [ -e "${folder%/*}/" ] || [ "${folder%/*}" = "${1%/}" ] || printf 'missing %s\n' "${folder%/*}"
  done
  [ "$user" != root ] || return 0
  find -L "$1/member" ${2:+"$2"} -name lost+found -prune -o ! -user "$user" ! -name 'supervisor-*' -printf 'foreign %p\n' -quit
  folder=$(existing "$(dirname "$1")")
  as_etcd test -x "$folder" || printf 'closed %s\n' "$folder"
  [ -n "$2" ] && [ ! -e "$1/member" ] || return 0
  folder=$(dirname "$2")
  [ ! -e "$folder" ] || [ "$folder" = "$1" ] || as_etcd test -w "$folder" || printf 'closed %s\n' "$folder"
}

existing() {
  while [ ! -e "$1" ]; do set -- "$(dirname "$1")"; done
  echo "$1"
}

# How etcd finds a file, and the certificates in it.
readable() {
  if [ ! -e "$1" ]; then
    echo missing
  elif ! as_etcd test -r "$1"; then
    echo unreadable
  elif [ ! -s "$1" ]; then
    echo empty
  else
    echo readable
    sed -n '/BEGIN CERTIFICATE/,/END CERTIFICATE/p' "$1"
  fi
}

# version PROGRAM [FLAG...]: etcd parses its flags, prints its version and exits.
version() {
  program=$1
  shift
  as_etcd timeout 5 "$program" --version "$@" 2>&1 && return
  as_etcd timeout 5 "$program" --version
}

images() {
  timeout 10 ctr -n k8s.io images ls -q | grep . && return
  timeout 10 crictl images --digests --no-trunc | sed 's/^/crictl /'
}

# Prints nothing for an address that does not answer in time.
reach() {
  command -v bash >/dev/null && echo tried || return 0
  # shellcheck disable=SC2016 # it is bash that opens the connections
  timeout 2 bash -c 'for to; do
    host=${to%:*}
    echo "$to $({ exec 3<>"/dev/tcp/${host//[][]/}/${to##*:}" && echo connected; } 2>&1 | head -n 1)" &
  done; wait' bash "$@"
}

# doubt DATA-DIR UNIT unit|pod: what the guard of a script would say against taking this data away.
doubt() (
  DATA_DIR=$1 UNIT=$2
  [ "$3" = unit ] || supervisor_doubts() { :; }
  [ -e "$DATA_DIR/$CONFIRMED" ] || doubts | sed -n 1p
)
