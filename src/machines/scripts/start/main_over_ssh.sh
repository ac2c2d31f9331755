# A lost connection must not end this between two writes.
trap '' HUP PIPE
lock_host
may_start
# shellcheck disable=SC2034 # only the start of a pod or a container has to tell the old process from the new one
before=$(processes)
write_files
start_with "start_$SUPERVISOR"
