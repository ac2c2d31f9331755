# Read-only. Each function prints raw evidence as "name value" lines, and decides nothing. Whatever may hold
# any byte is in Base64.

machine() {
  read -r name </proc/sys/kernel/hostname
  read -r id </etc/machine-id
  read -r uptime _ </proc/uptime
  printf 'name %s\nid %s\nuptime %s\n' "$name" "$id" "$uptime"
  date '+time %s.%N'
  [ ! -d /run/systemd/system ] || echo systemd
  if is_logged 0 || is_logged 1; then echo logged; fi
}

# The programs that are missing or lack an option, each after the kind of work that needs it.
lacking() {
  has() {
    work=$1
    shift
    for program; do command -v "$program" >/dev/null || echo "$work $program"; done
  }
  has probe awk cut df dirname du grep head od sed sort timeout tr
  has step basename cp flock getent install mktemp rm seq sha256sum sync tee touch
  has move b2sum mountpoint nproc split truncate
  has check bash ip ss
  find / -maxdepth 0 -lname '' -printf '' || echo 'probe find -printf'
  [ "$(readlink -m /dev/none/none)" = /dev/none/none ] || echo 'probe readlink -m'
  [ "$(stat -L -c %u /proc/1)" -ge 0 ] || echo 'probe stat -c'
  base64 -w 0 </dev/null >/dev/null || echo 'probe base64 -w'
  # A probe runs no program that is made to change something.
  for needed in 'mv --backup' 'chown --reference'; do
    case $(real_path "$(command -v "${needed% *}")") in '' | */busybox | */toybox) echo "step $needed" ;; esac
  done
  # It must count in bytes, and leave the rest of a pipe to the next program.
  rest=$(echo abcdef | { dd bs=256K skip=1 count=2 iflag=fullblock,skip_bytes,count_bytes status=none && tr a-z A-Z; })
  [ "$rest" = bcDEF ] || echo 'move dd iflag=count_bytes'
}

kubelets() {
  grep -lsx kubelet /proc/[0-9]*/comm | while read -r name; do encoded arguments "${name%comm}cmdline"; done
  # kubeadm's packages start the kubelet with a file that only `kubeadm init` or `join` writes. It then exits at once, so
  # a process proves nothing.
  if [ -d /etc/kubernetes ] && [ ! -e /etc/kubernetes/kubelet.conf ] && [ ! -e /etc/kubernetes/bootstrap-kubelet.conf ]; then
    case $(systemctl show --property ExecStart kubelet.service) in
    *KUBELET_KUBECONFIG_ARGS* | */etc/kubernetes/kubelet.conf*) echo unjoined ;;
    esac
  fi
}

# The files of the units that may have to do with etcd.
unit_files() {
  for folder in /etc/systemd/system /run/systemd/system /run/systemd/transient /usr/local/lib/systemd/system \
    /usr/lib/systemd/system /lib/systemd/system; do
    ! is_merged_into_usr "$folder" || continue
    printf '%s\n' "$folder"/*etcd*.service "$folder"/*.wants/*etcd*.service
    set -- "$@" "$folder"/*.service "$folder"/*.service.d/*.conf
  done
  grep -lsE '^[[:space:]]*ExecStart[[:space:]]*=.*etcd' "$@"
  # podman makes a unit of each quadlet.
  for folder in /etc/containers/systemd /usr/share/containers/systemd; do
    [ ! -e $folder ] || grep -rls --include='*.container' etcd $folder | sed 's/container$/service/'
  done
}

# The values that settings had before etcdplan wrote them, in one file for each unit, manifest or container.
originals() {
  for file in /var/lib/etcdplan/originals/*.json; do
    [ ! -f "$file" ] || encoded "${file##*/}" "$file"
  done
}

# The CAs and names that etcdplan has taken from the topology file, in one file for each TLS file.
tls_records() {
  for file in /var/lib/etcdplan/tls/*.json; do
    [ ! -f "$file" ] || encoded record "$file"
  done
}

units() {
  systemctl show --property Id,Names,LoadState,ActiveState,UnitFileState,MainPID,WantedBy,RequiredBy \
    --property NeedDaemonReload,EnvironmentFiles -- "$@"
}

# `units` for those of `unit_files`, without templates and unmatched patterns.
found_units() (
  paths=$(unit_files) seen=/
  set -f
  IFS='
'
  for path in $paths; do
    case $path in *.service.d/*.conf) path=${path%.d/*} ;; esac
    name=${path##*/}
    case $name in *'*'* | *@.service) continue ;; esac
    case $seen in *"/$name/"*) continue ;; esac
    seen=$seen$name/
    set -- "$@" "$name"
  done
  [ $# = 0 ] || units "$@"
)

# A file that holds a private key is not sent. A unit's file comes up under several names, and is read once.
# shellcheck disable=SC3013 # as above
files() {
  for file; do
    [ -f "$file" ] || [ "$file" -ef /dev/null ] || continue
    if ! [ "$file" -ef "$last_file" ]; then
      last_file=$file last_text=
      [ "$(stat -L -c %s "$file")" -le 262144 ] && ! grep -q 'BEGIN.*PRIVATE KEY' "$file" && last_text="text $(base64 -w 0 "$file")"
    fi
    printf 'path %s\n%s\nreal ' "$file" "$last_text"
    real_path "$file"
    path_times "$file"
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
  printf 'real %s\nwal %s\nstate ' "$(real_path "$1")" "$(real_path "${2:-$1/member/wal}")"
  data
  printf 'log %s\n' "${begin:-}"
  [ -e "$log" ] || ! has_unused_database "$1/member/snap" || echo unused
  [ ! -e "$1/member/snap/db" ] || stat -L -c 'file %d:%i' "$1/member/snap/db"
  if [ -f "$1/member/restored.json" ] && read -r marker <"$1/member/restored.json"; then
    printf 'restored %s\n' "$marker"
  fi
  for old in "$1"/member.*/snap; do
    old=${old%/snap}
    [ -e "$old" ] || continue
    old_wal=$old/wal
    [ -e "$old_wal" ] || old_wal=${2%/}.${old##*.}
    printf 'aside %s\nrenamed %s %s\n' "${old##*/}" "$(stat -L -c %Y "$old_wal" 2>/dev/null || true)" "${old##*/}"
  done
)

# has_unused_database DIRECTORY: etcd creates its database before it checks its settings. A used one has an index and
# members.
has_unused_database() {
  [ "$(find "$1/" -mindepth 1 \( -name db -size -33M -o -printf 'other' \) 2>&1)" = '' ] || return
  grep -qs -e consistent_index -e peerURLs "$1/db"
  [ $? = 1 ]
}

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

# Takes the arguments of `test`. The shell's own asks the kernel, while that of uutils overlooks groups and ACLs.
etcd_may() {
  as_etcd sh -c 'test "$@"' sh "$@"
}

# dynamic_account USER GROUP [GROUP...]: the same for DynamicUser=. systemd takes a user that exists, and else makes
# one up. It gives that user the data, so `space` need not check the owner.
dynamic_account() {
  name=$1 group=$2
  shift 2
  is_static passwd "$name" || { name=nobody && echo made-up; }
  is_static group "$group" || group=
  account "$name" "$group" "$@"
  user=root
}

# The paths that a link is a part of, each with the path that it leads to.
links() {
  for path; do
    real=$(real_path "$path")
    [ "$real" = "$path" ] || printf 'path %s\nreal %s\n' "$path" "$real"
  done
}

# space DATA-DIR WAL-DIR
space() {
  [ ! -e "$1/member" ] || du -H -s -k "$1/member" ${2:+"$2"} | sed '2{h; s/^/wal /p; g}; s/^/du /'
  [ ! -e "$1/member.partial" ] || du -s -k "$1/member.partial" | sed 's/^/du /'
  for file in "${2:-$1/member/wal}"/*.wal; do [ ! -e "$file" ] || printf 'segment %s\n' "${file##*/}"; done
  for folder in "${1%/}" ${2:+"${2%/}"}; do
    [ -e "${folder%/*}/" ] || [ "${folder%/*}" = "${1%/}" ] || printf 'missing %s\n' "${folder%/*}"
  done
  [ "$user" != root ] || return 0
  find -L "$1/member" ${2:+"$2"} -name lost+found -prune -o ! -user "$user" ! -name 'supervisor-*' -printf 'foreign %p\n' -quit \
    -o \( -type d ! -perm -700 -o -name db ! -perm -600 -o -name '*.wal' ! -perm -600 \) -printf 'mode %p\n' -quit
  # etcd also writes a file into the data directory itself.
  if [ ! -e "$1/member" ] || [ ! -w "$1" ] || ! etcd_may -w "$1" -a -x "$1"; then
    folder=$(existing "$(dirname "$1")") closed=
    until [ "$folder" = / ] || [ "$folder" = . ] || etcd_may -x "$folder"; do closed=$folder folder=$(dirname "$folder"); done
    [ -z "$closed" ] || printf 'closed %s\n' "$closed"
    [ ! -e "$1/member" ] || [ ! -w "$1" ] ||
      find -L "$1" -maxdepth 0 ! -user "$user" -printf 'foreign %p\n' -o ! -perm -700 -printf 'mode %p\n'
  fi
  [ -n "$2" ] && [ ! -e "$1/member" ] || return 0
  folder=$(dirname "$2")
  [ ! -e "$folder" ] || [ "$folder" = "$1" ] || etcd_may -w "$folder" || printf 'closed %s\n' "$folder"
}

existing() {
  while [ ! -e "$1" ]; do set -- "$(dirname "$1")"; done
  echo "$1"
}

# readable FILE [by-systemd]: how etcd finds a file, and the certificates in it. systemd reads a credential as root,
# and gives the unit all that is in its own folders.
readable() {
  if [ ! -e "$1" ]; then
    echo missing
  elif [ $# = 1 ] && ! etcd_may -r "$1"; then
    echo unreadable
  elif [ ! -s "$1" ]; then
    echo empty
  else
    echo readable
    sed -n '/BEGIN CERTIFICATE/,/END CERTIFICATE/p' "$1"
  fi
  if [ -f "$1" ] && grep -qsx '# Generated by etcdplan' "$1"; then echo 'generated by etcdplan'; fi
}

# The certificates that a file had before etcdplan replaced it, unless somebody has changed it since.
replaced() (
  file=$(readlink -m "$1")
  previous=${file%/*}/.${file##*/}.previous
  if [ -f "$previous" ] && [ "$(stat -c %Z "$previous")" -ge "$(stat -c %Y "$file")" ]; then
    sed -n '/BEGIN CERTIFICATE/,/END CERTIFICATE/p' "$previous"
  fi
)

file_times() {
  [ -f "$1" ] || return
  printf 'path %s\n' "$1"
  path_times "$1"
}

# path_times FILE: the type and times of each directory and link that leads to a file, and of the file. Each comes after
# those of the directory that it is in.
path_times() (
  case $1 in /*) at= ;; *) at=. ;; esac
  rest=$1/
  set --
  while [ -n "$rest" ] && [ $# -lt 400 ]; do
    name=${rest%%/*} rest=${rest#*/}
    [ -n "$name" ] || continue
    set -- "$@" "$at/." "$at/$name"
    if [ -L "$at/$name" ]; then
      rest=$(readlink "$at/$name")/$rest
      case $rest in /*) at= ;; esac
    else
      at=$at/$name
    fi
  done
  find "$@" -maxdepth 0 -printf 'inode %y %T@ %C@\n'
)

# old_copy FILE COPY: whether a file differs from what a process finds in its place. No digest leaves the host.
old_copy() {
  [ -f "$1" ] && [ -f "$2" ] && own=$(sha256sum <"$1") && seen=$(sha256sum <"$2") || return
  [ "$own" = "$seen" ] || printf 'old-copy %s\n' "$1"
}

# public_key FILE: only the public half of a private key. A host without openssl has ssh-keygen, which reads most keys
# too. It refuses a file that others may read, hence the pipe.
public_key() {
  [ -r "$1" ] || return
  grep -q 'BEGIN.*PRIVATE KEY' "$1" || { echo none && return; }
  ! grep -q ENCRYPTED "$1" || return
  public=$(openssl pkey -in "$1" -pubout -outform DER | base64 -w 0)
  [ -n "$public" ] || public=$(sed -n '/BEGIN.*PRIVATE KEY/,$p' "$1" | ssh-keygen -y -P '' -f /dev/stdin | cut -d ' ' -f 2)
  [ -z "$public" ] || printf 'public %s\n' "$public"
}

# version PROGRAM [FLAG...]: etcd parses its flags, prints its version and exits.
version() {
  program=$1
  shift
  as_etcd timeout 5 "$program" --version "$@" 2>&1 && return
  as_etcd timeout 5 "$program" --version
}

# version_unless_running PID PROGRAM [FLAG...]: nobody can write to a program while it runs.
version_unless_running() {
  running=/proc/$1/exe
  shift
  # shellcheck disable=SC3013 # as above
  if [ "$1" -ef "$running" ]; then echo running; else version "$@"; fi
}

# images [IMAGE]: CRI-O lists only one of the digests of an image, so it is asked for this one by name.
images() {
  timeout 10 ctr -n k8s.io images ls -q | grep . && return
  [ $# = 0 ] || ! timeout 10 crictl inspecti "$1" >/dev/null || printf '%s\n' "$1"
  timeout 10 crictl images --digests --no-trunc | sed 's/^/row /'
}

# restorer PID DATA-DIR: whether there is an etcdutl in any place where a restore looks for one.
restorer() {
  program=$(readlink "/proc/$1/exe") || return
  ! command -v etcdutl >/dev/null || return 0
  root=/proc/$1/root
  for folder in "$root${program%/*}" "$root/usr/local/bin" "$root/usr/bin" "$root/bin" "$root" /opt/bin "$2/restore-tools"; do
    [ ! -e "$folder/etcdutl" ] && [ ! -L "$folder/etcdutl" ] || return 0
  done
  echo missing
}

# The CPU, unless the host has its own etcdplan.
architecture() {
  command -v etcdplan >/dev/null || uname -m
}

# The addresses of each host name, as this host resolves it.
resolve() {
  for name; do timeout 2 getent ahosts "$name" | while read -r address _; do printf '%s %s\n' "$name" "$address"; done; done
}

# The running units that systemd stops or restarts with this one, also by way of others.
dependents() {
  seen=" $1 "
  while [ $# != 0 ]; do
    units=$(systemctl show --property RequiredBy,RequisiteOf,BoundBy,ConsistsOf,PropagatesStopTo -- "$@" | cut -d = -f 2-)
    set --
    for unit in $units; do
      case $seen in *" $unit "*) continue ;; esac
      seen="$seen$unit "
      if systemctl is-active --quiet -- "$unit"; then printf '%s\n' "$unit" && set -- "$@" "$unit"; fi
    done
  done
}

# connected_to PORT...: each port with an address that is connected to it. etcd's own gateway and ssh's tunnels are left out.
connected_to() {
  for port; do
    ss -tnp state established "( sport = :$port or dport = :$port )" | awk -v port="$port" '
      function plain(socket) { gsub(/\[(::ffff:)?|\]/, "", socket); return socket }
      $3 ~ ":" port "$" { callers[plain($4)] }
      $5 ~ /^users:\(\("(sshd|etcd")/ { own[plain($3)] }
      END { for (it in callers) if (!(it in own)) { sub(/:[0-9]+$/, "", it); if (!seen[it]++) print port, it } }'
  done
}

# Prints nothing for an address that does not answer in time.
reach() {
  command -v bash >/dev/null && echo tried || return 0
  # shellcheck disable=SC2016 # it is bash that opens the connections
  timeout 2 bash -c 'for to; do
    host=${to%:*}
    { exec 3<>"/dev/tcp/${host//[][]/}/${to##*:}" && echo connected; } 2>&1 | { read -r how && echo "$to $how"; } &
  done; wait' bash "$@"
}

# What the guard of a script would say against taking the data away. It needs the variables of that guard.
doubt() (
  # Only a start by etcdplan withdraws a confirmation, but any start since then disproves it.
  if [ -e "$DATA_DIR/$CONFIRMED" ] && confirmed=$(stat -c %Y "$DATA_DIR/$CONFIRMED"); then
    started=$(TZ=UTC property ExecMainStartTimestamp)
    [ -n "$started" ] && [ "$(date -d "$started" +%s)" -gt "$confirmed" ] || return 0
  fi
  doubts | sed -n 1p
)

current_boot() {
  ! is_shutting_down || echo ending
  boot_id | sed 's/^/boot /'
}

disabled_units() {
  for unit; do starts_at_boot "$unit" || printf 'disabled %s\n' "$unit"; done
}

# Where this login has arrived, and from where. sudo does not pass sshd's variables on, but still has them.
login() {
  boot_id | sed 's/^/boot /'
  cat "/proc/$$/environ" "/proc/$PPID/environ" | tr '\0' '\n' | sed -n 's/^SSH_CONNECTION=\([^ ]*\).*/from \1/p'
}
