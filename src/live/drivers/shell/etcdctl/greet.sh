# Read-only. Finds a host's etcdctl, and asks a member through it which cluster it belongs to.

# find_etcdctl PID...: the one that comes with each of these processes, also in a container, or else the host's.
find_etcdctl() {
  for pid; do
    program=$(readlink "/proc/$pid/exe") || continue
    root=/proc/$pid/root
    # shellcheck disable=SC3013 # dash, bash and busybox all have -ef
    [ ! "$root" -ef / ] || root=
    for folder in "${program%/*}" /usr/local/bin /usr/bin /bin ''; do
      [ ! -x "$root$folder/etcdctl" ] || { printf '%s\n' "$root$folder/etcdctl" && return; }
    done
  done
  PATH=$PATH:/usr/local/bin:/opt/bin
  command -v etcdctl
}

# greet KEY PID...: the member's status and its copy of a key, asked side by side. Neither needs a quorum.
greet() {
  key=$1
  shift
  program=$(find_etcdctl "$@") || return 0
  printf 'program %s\n' "$program"
  if is_logged 0; then echo logged; fi
  ask record get "$key" --consistency=s | { ask status endpoint status && cat; }
}

# ask NAME ARGUMENT...
ask() {
  name=$1
  shift
  "$program" --dial-timeout=3s --command-timeout=3s --write-out=json "$@" </dev/null 2>&1 | sed "s/^/$name /"
}
