# A lost connection must not end this between two writes.
trap '' HUP PIPE
lock_host
may_start
# shellcheck disable=SC2034 # only the start of a pod or a container has to tell the old process from the new one
before=$(processes)
write_files
# A running etcd lacks the settings that were just written. If nothing was written, a start leaves it running: the run
# may have seen it healthy, and gone on to the next member.
[ -z "$last_written" ] || [ "$KEEPS_PROCESS" = yes ] || HOW=restart
# Calls start_unit, start_pod or start_container.
start_with "start_$SUPERVISOR"
