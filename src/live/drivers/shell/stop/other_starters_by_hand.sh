# Fails if something other than the member's unit is certain to start etcd on this data.
has_no_other_supervisor() {
  manifest=$(own_manifests | sed -n 1p)
  [ -z "$manifest" ] || fail "the kubelet would start $MEMBER again, from $manifest" \
    "move that file out of its directory, wait until etcd has exited$(confirmation)"
  for other in $(etcd_units); do
    if [ "$other" != "$(property Id)" ] && is_in_use "$other" && is_data_dir "$(directory_of "$other")"; then
      fail "$other would start $MEMBER again" "on that host: systemctl disable --now $other"
    fi
  done
}

# Whether the unit is this member's. If a wrapper hides its settings, it must not run another etcd.
is_its_unit() {
  [ "$UNIT" != none ] || return 1
  case $(property LoadState) in loaded | masked) ;; *) return 1 ;; esac
  if processes | is_any_in_unit; then return; fi
  directory=$(directory_of "$UNIT")
  case $directory in
  /*) is_data_dir "$directory" ;;
  *)
    # In a crash loop, its own process may have come back by now.
    ! find /proc/[0-9]*/fd -lname '*/member/snap/db' ! -lname "$(readlink -m "$DATA_DIR/member")/*" 2>/dev/null |
      cut -d / -f 3 | is_any_in_unit
    ;;
  esac
}

is_any_in_unit() {
  sed 's,.*,/proc/&/cgroup,' | xargs grep -qs "/$UNIT" /dev/null
}
