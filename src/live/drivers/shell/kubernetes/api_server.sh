# Kubernetes' API server as a static pod. The arguments of `stop` and `start` are its manifests.

# Prints the HTTP status of /readyz. The request carries no secret, so the server's certificate is not checked.
ask() {
  if command -v curl >/dev/null; then
    curl -q -gks --noproxy '*' -m 5 -o /dev/null -w '%{http_code}\n' "https://$ADDRESS/readyz" || true
  elif command -v openssl >/dev/null; then
    printf 'GET /readyz HTTP/1.0\r\n\r\n' | timeout 5 openssl s_client -quiet -connect "$ADDRESS" 2>/dev/null |
      sed -n '1s/^HTTP[^ ]* \([0-9]*\).*/\1/p'
  else
    echo 'no client'
  fi
}

# An API server has no data to save, and without etcd it would use up its whole grace period.
stop() {
  for manifest; do [ ! -e "$manifest" ] || park "$manifest"; done
  # The kubelet may be about to start it once more, so it must stay away for two seconds.
  quiet=0
  round=0 deadline=$(($(date +%s) + 60))
  while [ "$(date +%s)" -le "$deadline" ]; do
    round=$((round + 1))
    pids=$(api_servers)
    if [ -z "$pids" ]; then quiet=$((quiet + 1)); else quiet=0; fi
    [ "$quiet" -lt 8 ] || return 0
    # shellcheck disable=SC2086 # there may be several
    [ -z "$pids" ] || [ "$round" -lt 8 ] || kill -s KILL $pids 2>/dev/null || true
    sleep 0.25
  done
  fail "kube-apiserver is still running" "look for what else starts it"
}

start() {
  for manifest; do
    old=$(parked "$manifest")
    [ -e "$old" ] || continue
    # A manifest that was written since is newer. The old one must not pass for a stopped API server later.
    if [ -e "$manifest" ]; then mv -T "$old" "$old.old"; else mv -T "$old" "$manifest"; fi
    flush "$manifest"
    echo started
  done
}

# The API server of another cluster may run here as an ordinary pod, with a network of its own.
api_servers() {
  grep -lsx kube-apiserver /proc/[0-9]*/comm | cut -d / -f 3 | while read -r pid; do
    # shellcheck disable=SC3013 # dash, bash and busybox all have -ef
    if [ "/proc/$pid/ns/net" -ef /proc/self/ns/net ]; then echo "$pid"; fi
  done
}
