# A restart begins by stopping etcd, so the program must be the planned one, and know the unit's flags.
# No start may bring a later minor version than the plan allows. Behind a wrapper, the program is unknown.
program_fits() {
  program=$ETCD
  [ "$UNIT" = none ] || program=$(property ExecStart | sed -n 's/^{ path=\([^ ]*\/etcd\) .*/\1/p')
  [ "$UNIT" = none ] || ! is_enforcing || selinux_allows_start
  [ -n "$VERSION$LATEST_MINOR" ] && [ -n "$program" ] || return 0
  # A unit's script may start a container with the member's name and data.
  [ "$UNIT" = none ] || [ "$(head -c 2 "$program" 2>/dev/null)" != '#!' ] || return 0
  # A wrapper may not know the flag. From 126 on, the status says that the program is missing or was killed.
  said=$("$program" --version 2>&1) || [ $? -lt 126 ] || fail "$program does not run: $said" "put etcd ${VERSION:-3.$LATEST_MINOR} there"
  installed=$(printf '%s\n' "$said" | sed -n 's/^etcd Version: \([0-9.]*\).*/\1/p')
  if [ -z "$VERSION" ]; then
    minor=${installed#*.}
    [ -z "$installed" ] || [ "${minor%%.*}" -le "$LATEST_MINOR" ] ||
      fail "$program is etcd $installed, but the cluster has 3.$LATEST_MINOR" \
        "put etcd 3.$LATEST_MINOR there, or ask for that upgrade with cluster.version"
    return 0
  fi
  [ "${installed:-$VERSION}" = "$VERSION" ] ||
    fail "$program is etcd $installed, but $MEMBER must run $VERSION" \
      "put etcd $VERSION there, or correct cluster.version; dpkg restarts etcd at once: see etcdplan explain E0512"
  [ "$UNIT" != none ] || return 0
  read_settings
  for flag in $(flags | sed 's/^ETCD_//; s/=.*//' | tr A-Z_ a-z-); do
    case $("$program" --version "--$flag=1" 2>&1) in "flag provided but not defined"*)
      fail "$UNIT has --$flag, with which etcd $VERSION does not start" "remove it from the unit"
      ;;
    esac
  done
}

selinux_allows_start() {
  denied=$(denials "$UNIT" "$program" "$DATA_DIR" "$WAL_DIR" | sed -n 's/^path //p')
  [ -z "$denied" ] || fail "SELinux does not let $UNIT use $denied" "correct its label: see etcdplan explain E0512"
}
