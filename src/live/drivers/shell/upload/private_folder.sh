# Gives this connection a folder in which programs can run. The shell deletes it when it ends, which also happens if
# etcdplan is killed. Hardened hosts mount some folders with noexec, and a failed host may have a full disk.
make_private_folder() {
  trap 'rm -rf "$PRIVATE_FOLDER"' EXIT
  trap exit HUP PIPE TERM
  for parent in /var/lib /root /opt /run /dev/shm; do
    # A power cut leaves one behind. Only a folder that is new and empty can be in use without being locked.
    find "$parent" -maxdepth 1 -type d -name 'etcdplan-upload.??????' -user root \( -mmin +1 -o ! -empty \) \
      -exec flock -n {} rm -rf {} \; 2>/dev/null
    [ "$(df -P -k "$parent" | awk 'NR == 2 { print $4 }')" -gt "$NEEDED_KIB" ] || continue
    PRIVATE_FOLDER=$(mktemp -d "$parent/etcdplan-upload.XXXXXX") || continue
    exec 7<"$PRIVATE_FOLDER"
    flock 7
    if echo '#!/bin/sh' >"$PRIVATE_FOLDER/try" && chmod 700 "$PRIVATE_FOLDER/try" && "$PRIVATE_FOLDER/try"; then
      return
    fi
    rm -rf "$PRIVATE_FOLDER"
  done
  echo "none of /var/lib, /root, /opt, /run and /dev/shm has $((NEEDED_KIB / 1024)) MiB free and lets programs run" >&2
  return 1
}

{ [ -n "${PRIVATE_FOLDER:-}" ] || make_private_folder; } </dev/null && echo "$PRIVATE_FOLDER"
