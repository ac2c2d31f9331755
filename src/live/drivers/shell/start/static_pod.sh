# The kubelet replaces the pod of a changed manifest, and starts a process again that has ended.
start_pod() {
  [ -z "$before" ] || [ "$HOW" = restart ] || return 0
  [ -e "$DATA_DIR" ] || labelled install -d -m 700 "$DATA_DIR"
  since=$(date +%s)
  if [ ! -e "$MANIFEST" ]; then
    put_back
  elif [ "$last_written" != "$MANIFEST" ]; then
    if [ -n "$before" ]; then
      # shellcheck disable=SC2086 # there may be several
      kill $before || true
      ! runs_within 5 || return 0
    fi
    # After a crash the kubelet waits up to 5 minutes, but not for a manifest that is new to it.
    park "$MANIFEST"
    while [ -n "$(processes)" ] && [ "$(date +%s)" -lt $((since + 45)) ]; do sleep 0.2; done
    touch -c "$(parked "$MANIFEST")"
    put_back
  fi
  ! runs_within 120 || return 0
  log=$(pod_logs | tail -n 1)
  if [ -n "$log" ]; then cut -d ' ' -f 4- "$log" | last_words; else
    echo "the kubelet did not start it: $(journalctl -q -o cat -u kubelet --since "@$since" | grep etcd | tail -n 1)"
  fi
  return "$EXITED_AGAIN"
}

# A manifest that comes back while the kubelet still clears its old pod waits for up to half a minute.
put_back() {
  while [ "$(stat -c %Z "$(parked "$MANIFEST")")" -gt $(($(date +%s) - 4)) ] && [ "$IS_FIRST_POD" = no ]; do sleep 0.2; done
  mv -T "$(parked "$MANIFEST")" "$MANIFEST"
  flush "$MANIFEST"
}

# Whether a new etcd opens its log within so many seconds, and before four containers have failed.
runs_within() {
  tries=
  deadline=$(($(date +%s) + $1))
  while [ "$(date +%s)" -le "$deadline" ]; do
    [ -z "$(new_process)" ] || return 0
    tries=$({ echo "$tries" && pod_logs; } | sort -u)
    [ "$(echo "$tries" | grep -c .)" -lt 5 ] || return 1
    sleep 0.25
  done
  return 1
}

# The logs of the containers that have written since this script began, the newest last.
pod_logs() {
  find /var/log/pods -path '*/etcd/*.log' -newermt "@$since" -printf '%T@ %p\n' 2>/dev/null |
    sort -n | cut -d ' ' -f 2-
}
