# Makes a folder in which programs can run, and deletes it when standard input ends. That also happens if
# etcdplan is killed. Hardened hosts mount some folders with noexec, and a failed host may have a full disk.
folder=
trap 'rm -rf "$folder"' EXIT
trap exit HUP PIPE TERM
for parent in /var/lib /root /opt /run /dev/shm; do
  # A power cut leaves one behind.
  find "$parent" -maxdepth 1 -type d -name 'etcdplan-upload.??????' -user root -mmin +1 \
    -exec test -e {}/try \; -exec flock -n {} rm -rf {} \; 2>/dev/null
  [ "$(df -P -k "$parent" | awk 'NR == 2 { print $4 }')" -gt "$NEEDED_KIB" ] || continue
  folder=$(mktemp -d "$parent/etcdplan-upload.XXXXXX") || continue
  if echo '#!/bin/sh' >"$folder/try" && chmod 700 "$folder/try" && "$folder/try"; then
    exec 9<"$folder"
    flock 9
    printf '\nfolder %s\n' "$folder"
    cat >/dev/null
    exit
  fi
  rm -rf "$folder"
done
echo "none of /var/lib, /root, /opt, /run and /dev/shm has $((NEEDED_KIB / 1024)) MiB free and lets programs run" >&2
exit 1
