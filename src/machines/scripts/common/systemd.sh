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
