# Runs etcdctl until it ends, or until descriptor 3 does.
#
# That descriptor brings blocks, each after a line with its size. The first is shell code that sets the variables and the
# arguments. The others are etcdctl's input, and an empty one ends it.

next_block() {
  read -r size <&3 || return 2
  [ "$size" != 0 ] || return 1
  dd bs=64K count="$size" iflag=fullblock,count_bytes status=none <&3 || return 1
}

# supervise PID: feeds that process on standard output. If the input is cut short, it is killed, so that it stores no
# part of a value.
supervise() {
  trap '' PIPE
  while :; do next_block || { status=$? && break; }; done
  [ "$status" = 1 ] || kill -KILL "$1"
  exec >&-
  cat <&3 >/dev/null
  kill -TERM "$1"
}

# run_etcdctl: returns its status.
run_etcdctl() {
  command=$(next_block) && folder=$(mktemp -d) && mkfifo "$folder/input" || return
  (eval "$command" && exec "$@") <"$folder/input" 3<&- &
  etcdctl=$!
  exec 4>"$folder/input"
  # Without `exec`, the shell would keep a copy of descriptor 4, and etcdctl's input would never end.
  (exec >&4 4>&- 2>/dev/null && supervise "$etcdctl") &
  supervisor=$!
  exec 4>&-
  rm -r "$folder"
  wait "$etcdctl" 2>/dev/null
  ended=$?
  kill "$supervisor" 2>/dev/null
  return "$ended"
}
