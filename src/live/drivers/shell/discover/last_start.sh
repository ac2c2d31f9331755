# Read-only, like the rest of the probe: how a member's last start has gone, and the headers of its database.

# Go may print the stacks of all its threads after the line that matters.
LINES_READ=3000
# A member that rejects four peers logs 100 lines a second, and names those peers only every 5 s.
LINES_SENT=600

# The end of a log on standard input, without stack traces and the usage of etcd.
messages() {
  grep -avE '^[[:space:]]|^$|^goroutine |^created by |^[^ {]*\(.*\)$|^[^ {]*\.(go|s):[0-9]' |
    tail -n $LINES_SENT | cut -c -8000 | sed 's/^/log /'
}

# journal SINCE OPTION...: the messages since that time, in seconds. Before systemd 254, `--since` with `-n` gives the
# oldest lines. etcd 3.4 puts its level and package into the journal's fields, so its usual format is rebuilt from them.
journal() (
  since=$(date -u -d "@$1" '+%F %T')
  shift
  TZ=UTC journalctl -q -a -o verbose "$@" | awk -v since="$since" '
    function flush() {
      if (package != "") text = time " " substr("CCCEWNID", priority + 1, 1) " | " package ": " text
      if (text != "" && time >= since) print text
      text = package = ""
    }
    /^[^ ]/ { flush(); time = $2 " " $3; next }
    sub(/^    PRIORITY=/, "") { priority = $0; next }
    sub(/^    PACKAGE=/, "") { package = $0; next }
    sub(/^    MESSAGE=/, "") { text = $0 }
    END { flush() }'
)

# as_seconds NAME DATE
as_seconds() {
  [ -z "$2" ] || date -d "$2" "+$1 %s"
}

# start_of_unit UNIT. Before 232, a start has no id.
start_of_unit() {
  UNIT=$1
  systemctl show --property ActiveState,SubState,FreezerState,Result,ExecMainCode,ExecMainStatus -- "$UNIT" | sed 's/=/ /'
  as_seconds changed "$(TZ=UTC property StateChangeTimestamp)"
  began=$(as_seconds began "$(TZ=UTC property ExecMainStartTimestamp)")
  echo "$began"
  for other in $(property Requires) $(property BindsTo); do
    ! systemctl -q is-failed -- "$other" 2>/dev/null || printf 'failed-dependency %s\n' "$other"
  done
  id=$(property InvocationID)
  if [ -n "$id" ]; then
    journal 0 -n $LINES_READ "INVOCATION_ID=$id" + "_SYSTEMD_INVOCATION_ID=$id"
  elif [ -n "$began" ]; then
    journal "${began#* }" -n $LINES_READ --unit "$UNIT"
  fi | messages
  start_timeout
  [ "$(property ExecMainStatus)" = 9 ] || return 0
  ! journalctl -q -k -o cat -n 1000 | grep -qF "Killed process $(property ExecMainPID) " || echo out-of-memory
}

# Prints nothing unless a start has timed out since the files of UNIT were last edited. Those in /run end with this boot.
start_timeout() (
  events() { journal "$1" -b -n 200 _PID=1 "UNIT=$UNIT"; }
  events 0 | grep -qi 'start operation timed out' || exit 0
  set -- "$(property FragmentPath)"
  for file in $(property DropInPaths); do
    case $file in /run/*) ;; *) set -- "$@" "$file" ;; esac
  done
  outcomes=$(events "$(stat -L -c %Y "$@" | sort -n | tail -n 1)" |
    sed -n 's/.*[Ss]tart operation timed out.*/timeout/p; s/^Started .*/started/p')
  case $outcomes in *timeout*) ;; *) exit 0 ;; esac
  limit=$(sed -n 's/^ *Timeout\(Start\)\{0,1\}Sec *= *//p' "$@" | tail -n 1)
  [ -n "$limit" ] || limit=$(systemctl show --property DefaultTimeoutStartUSec | cut -d = -f 2)
  printf 'outcome %s\nlimit %s\n' "$(echo "$outcomes" | tail -n 1)" "$limit"
  echo "took $(($(property ActiveEnterTimestampMonotonic) - $(property ExecMainStartTimestampMonotonic)))"
)

# elections UNIT: the last leaders that etcd has logged, in any start. A long journal is read for 2 s, from its end.
elections() {
  timeout 2 journalctl -q -r -o cat --unit "$1" | grep -a -m 20 'elected leader' | messages
}

# start_of_container ENGINE CONTAINER
start_of_container() {
  ENGINE=$1
  format='{{with .State}}{{.Status}} {{.OOMKilled}} {{.ExitCode}} {{json .StartedAt}} {{json .FinishedAt}} {{.Error}}{{end}}'
  engine_runs && ask_engine container inspect --format "$format" -- "$2" | tr -d '"' | {
    read -r status out_of_memory code began ended error || exit
    printf 'status %s\ncode %s\nerror %s\n' "$status" "$code" "$error"
    [ "$out_of_memory" != true ] || echo out-of-memory
    as_seconds began "$began"
    as_seconds changed "$ended"
    # The log is of an earlier start if the engine could not make this one.
    [ -n "$error" ] || ask_engine logs --since "$began" --tail $LINES_READ -- "$2" 2>&1 | messages
  }
}

# pod_name MANIFEST. The first name in a manifest is the pod's.
pod_name() {
  sed -n 's/^  name: *\([a-z0-9.-]*\)$/\1/p' "$1" | head -n 1
}

# start_of_pod MANIFEST. The folder of its logs is called NAMESPACE_NAME-NODE_UID, and has a file for each start.
start_of_pod() {
  pod=$(pod_name "$1")
  newest=$(find /var/log/pods -path "*_$pod*/etcd/*.log" -newer "$1" -printf '%T@ %p\n' | sort -n | tail -n 1)
  if [ -z "$newest" ]; then
    journal "$(stat -c %Y "$1")" -n 500 --unit kubelet | grep "^E.*${pod:-etcd}" | messages
    return
  fi
  printf 'changed %s\n' "${newest%%.*}"
  as_seconds began "$(head -n 1 "${newest#* }" | cut -d ' ' -f 1)"
  tail -n $LINES_READ "${newest#* }" | cut -d ' ' -f 4- | messages
  id=$(timeout 2 crictl ps --all --latest --quiet --name '^etcd$') && [ -n "$id" ] || return 0
  timeout 2 crictl inspect "$id" | sed -n 's/.*"reason": "OOMKilled".*/out-of-memory/p; s/.*"exitCode": \([0-9]*\).*/code \1/p'
}

# log_in_file FILE: for `--log-outputs`.
log_in_file() {
  stat -L -c 'modified %Y' "$1"
  tail -n $LINES_READ "$1" | messages
}

# connections_to PORT
connections_to() {
  ss -tn state established "sport = :$1" | sed 1d | while read -r _ _ _ remote _; do
    printf 'from %s\n' "$remote"
  done
}

process_state() {
  read -r line <"/proc/$1/stat" && line=${line##*) } && printf 'state %s\n' "${line%% *}"
  sed -n 's/^Max open files *\([0-9]*\).*/limit \1/p' "/proc/$1/limits"
  printf 'files %s\n' "$(find "/proc/$1/fd" -mindepth 1 -maxdepth 1 | wc -l)"
}

# excerpt FILE LENGTH OFFSET...: the size comes last, because a database grows before its header says so.
excerpt() {
  file=$1 length=$2
  shift 2
  for offset; do
    printf 'at %s\nbytes ' "$offset"
    tail -c "+$((offset + 1))" "$file" | head -c "$length" | base64 -w 0
    echo
  done
  stat -L -c 'size %s' "$file"
}

database_header() {
  stat -L -c 'written %Y' "$1/snap/db" 2>/dev/null || true
  excerpt "$1/snap/db" 80 0 "$(getconf PAGESIZE || echo 4096)"
}

# The data directories in the usual places, and beside this one.
other_data() {
  for wal in /var/lib/etcd*/member/wal /var/lib/etcd*/*/member/wal "${1%/*}"/*/member/wal; do
    [ ! -d "$wal" ] || { printf 'path %s\n' "${wal%/member/wal}" && directory "${wal%/member/wal}" ''; }
  done
}

# unused_data DATA-DIR: the other `member` directories nearby and in the usual places, unless etcdplan or one of its hints
# has renamed them.
unused_data() {
  set -- "${1%/}"
  for folder in "$1" "${1%/*}" /var/lib/etcd* /var/etcd* /data/etcd* /srv/etcd* /opt/etcd* /mnt/etcd* /etcd* /*.etcd; do
    for wal in "$folder"/member*/wal "$folder"/*/member*/wal; do
      # shellcheck disable=SC3013 # dash, bash and busybox all have -ef
      [ ! -d "$wal" ] || [ "$wal" -ef "$1/member/wal" ] || readlink -m "${wal%/wal}"
    done
  done | sort -u |
    grep -vE '[.-](removed|differs|moved-away|partial|copied|empty|of-another-cluster|discarded)[^/]*$|\.[0-9a-f]{16}' |
    while read -r member; do
      written=$(stat -L -c %Y "$member/snap/db") || continue
      printf 'path %s\nidle %s\n' "$member" $(($(date +%s) - written))
      directory "${member%/*}" "$member/wal"
    done
}
