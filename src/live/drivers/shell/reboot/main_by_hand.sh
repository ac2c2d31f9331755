lock_host
may_start
is_not_forced
if [ -n "$(own_manifests)" ]; then
  needed=$(units_for_pods)
else
  [ "$UNIT" != none ] || fail "no systemd unit or static pod starts $MEMBER" \
    "if something else starts it at boot, reboot this host yourself"
  program_fits
  needed=$UNIT
fi
for service in $needed; do
  starts_at_boot "$service" || fail "$service does not start at boot" "run: systemctl enable $service"
done
# The shutdown writes everything to the disks.
trap - EXIT
full_reboot
