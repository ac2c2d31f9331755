# A static pod is stopped by a name for its manifest that the kubelet ignores.
parked() {
  echo "$(dirname "$1")/.$(basename "$1").stopped"
}

park() {
  mv -T --backup=numbered "$1" "$(parked "$1")"
  flush "$1"
}

pod_doubts() {
  :
}

disable_pod() {
  was_active=
  while IFS= read -r manifest; do
    [ ! -e "$manifest" ] || { park "$manifest" && was_active=yes; }
    [ ! -e "$manifest" ] || fail "cannot rename $manifest" "move it out of its directory"
  done <<END
$MANIFEST
$COPIES
END
  [ -n "$was_active" ] || return 0
  # The kubelet may be about to start etcd once more. If it is down, etcd runs on.
  sleep 3
  stop_etcd
}
