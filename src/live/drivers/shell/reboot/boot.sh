# A host that is a container keeps its kernel, but gets a new first process. Linux gives the namespace of the real
# machine a fixed number.
boot_id() {
  read -r kernel </proc/sys/kernel/random/boot_id || return
  namespace=$(readlink /proc/self/ns/pid) || return
  if [ "$namespace" = 'pid:[4026531836]' ]; then echo "$kernel" && return; fi
  began=$(awk '{ sub(/.*\) /, ""); print $20 }' /proc/1/stat) || return
  echo "$kernel $namespace $began"
}

# From systemd 255, a root that is prepared in /run/nextroot would get a soft reboot, which keeps the kernel and its id.
full_reboot() {
  SYSTEMCTL_SKIP_AUTO_SOFT_REBOOT=1 systemctl reboot
}

# While an inhibitor delays a shutdown, as the kubelet's does, only logind knows of it.
is_shutting_down() {
  [ "$(systemctl is-system-running 2>/dev/null)" != stopping ] || return 0
  busctl get-property org.freedesktop.login1 /org/freedesktop/login1 org.freedesktop.login1.Manager \
    PreparingForShutdown 2>/dev/null | grep -q true
}

# starts_at_boot UNIT: it is enabled, or a unit that starts at boot pulls it in. A target may still list a unit that
# was disabled since the last reload, or is enabled only until the next boot.
starts_at_boot() (
  state=$(systemctl is-enabled -- "$1" 2>/dev/null) || true
  [ "$state" != enabled ] || return 0
  case $state in masked* | transient) return 1 ;; esac
  visited="${visited:-} $1 "
  for other in $(systemctl show --property WantedBy,RequiredBy -- "$1" | cut -d = -f 2-); do
    case $visited in *" $other "*) continue ;; esac
    case $state/$other in static/*.target | generated/*.target) return 0 ;; esac
    ! starts_at_boot "$other" || return 0
  done
  return 1
)

# The services whose main process is the kubelet or its container runtime.
units_for_pods() {
  grep -lsxE 'kubelet|containerd|crio' /proc/[0-9]*/comm | cut -d / -f 3 | while read -r pid; do
    service=$(sed -n 's,.*/\([^/]*\.service\)$,\1,p' "/proc/$pid/cgroup" | head -n 1)
    [ -z "$service" ] || [ "$(systemctl show --property MainPID -- "$service")" != "MainPID=$pid" ] || echo "$service"
  done
}
