lock_host
# An earlier request may have arrived after all.
now=$(boot_id)
if [ "$now" != "${BOOT:-$now}" ] || is_shutting_down; then return; fi
may_start
running=$(processes)
trap '' HUP PIPE TERM
# The shutdown writes everything to the disks.
trap - EXIT
full_reboot
# A pod may outlive the network. Its clients would then wait on connections that nobody closes. During an
# inhibitor's delay, the kubelet ends its pods itself.
if [ "$UNIT" = none ] && [ "$(systemctl is-system-running)" = stopping ]; then
  # shellcheck disable=SC2086 # there may be several
  kill $running || true
fi
