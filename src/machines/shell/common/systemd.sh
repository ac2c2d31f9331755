# Before 230, systemd has no `--value`.
property() {
  shown=$(systemctl show "$UNIT" --property "$1") || return
  printf '%s\n' "$shown" | sed 's/^[A-Za-z]*=//'
}

# Whether a unit runs, waits for its restart, or starts at boot.
is_in_use() {
  systemctl show "$1" --property ActiveState,UnitFileState,WantedBy,RequiredBy |
    grep -qE '^ActiveState=(activ|reloading|deactiv)|^UnitFileState=enabled|By=.*\.target'
}

# is_static passwd|group NAME: systemd gives dynamic users and groups the ids from 61184 to 65519.
is_static() {
  getent "$1" "$2" | awk -F : '$3 < 61184 || $3 > 65519 { found = 1 } END { exit !found }'
}
