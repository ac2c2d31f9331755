# Read-only. The few functions of the probe that find a host's members and their certificates.

encoded() {
  printf '%s ' "$1"
  base64 -w 0 <"$2"
  echo
}

# is_logged DESCRIPTOR: sudo stands between this shell and ssh only if it logs what passes.
is_logged() {
  read -r parent <"/proc/$PPID/comm"
  # shellcheck disable=SC3013 # dash, bash and busybox all have -ef
  case $parent in sudo*) ! [ "/proc/$$/fd/$1" -ef "/proc/$PPID/fd/$1" ] ;; *) false ;; esac
}

# The processes that have a database of etcd open, even a deleted one.
databases() {
  find /proc/[0-9]*/fd \( -lname '*/snap/db' -o -lname '*/snap/db (deleted)' \) -printf '%p %l\n' | while read -r open name; do
    process=${open%/fd/*}
    printf 'pid %s\nname %s\n' "${process#/proc/}" "$name"
    stat -L -c 'file %d:%i' "$open"
    # shellcheck disable=SC3013 # as above
    [ "$process/root" -ef / ] || echo contained
    read -r line <"$process/stat" && printf 'stat %s\n' "${line##*) }"
    while read -r line; do printf 'cgroup %s\n' "$line"; done <"$process/cgroup"
    encoded arguments "$process/cmdline"
    encoded environment "$process/environ"
  done
}

# The certificates in these files, and those in their folders that have a key or are called like a CA.
certificates_beside() {
  folders=
  for named; do
    certificates_in "$named"
    folder=${named%/*}
    case $folders in *"|$folder|"*) continue ;; esac
    folders="$folders|$folder|"
    for file in "$folder"/*.crt "$folder"/*.pem; do
      case ${file##*/} in ca.* | *[-_]ca.*) certificates_in "$file" && continue ;; esac
      for key in "${file%.*}.key" "${file%.*}-key.pem" "${file%.*}.key.pem" "${file%[-_.]cert.pem}"[-_.]key.pem; do
        [ -f "$key" ] && certificates_in "$file" && printf 'key %s\n' "$key" && break
      done
    done
  done
}

# pairs_at PREFIX: the certificates whose paths begin like this, and that have a key.
pairs_at() {
  for file in "$1"*.crt; do
    [ -f "${file%.*}.key" ] && certificates_in "$file" && printf 'key %s\n' "${file%.*}.key"
  done
}

certificates_in() {
  [ -f "$1" ] && printf 'path %s\n' "$1" && sed -n '/BEGIN CERTIFICATE/,/END CERTIFICATE/s/^/pem /p' "$1" && echo
}

# Only `connect.credentials: host` and `--from-host` ask for this.
private_key() {
  if is_logged 1; then echo logged; else encoded text "$1"; fi
}
