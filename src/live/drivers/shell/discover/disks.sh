# Read-only, like the rest of the probe: the file systems that steps write to, and what the next boot mounts.

# Reads the mount table for `is_mounted`. stat would pass over a bind mount within one file system.
read_mounts() {
  mount_points=$(awk '{ gsub(/\\040/, " ", $5); printf "|%s|", $5 }' /proc/self/mountinfo)
}

is_mounted() {
  case $mount_points in *"|$1|"*) ;; *) false ;; esac
}

# The file system that each file or folder is on, or would be made on. A file is replaced through its folder.
file_systems() {
  read_mounts
  for path; do
    shift
    printf 'path %s\n' "$path"
    place=$(real_path "$path")
    [ ! -e "$place" ] || [ -w "$place" ] || echo read-only
    while [ ! -d "$place/" ] && [ -n "$place" ]; do place=${place%/*}; done
    [ -w "$place/" ] || echo read-only
    point=$place
    while [ -n "$point" ] && ! is_mounted "$point"; do point=${point%/*}; done
    printf 'place %s\npoint %s\n' "$place/" "${point:-/}"
    set -- "$@" "$place/"
  done
  stat -c 'device %d:%n' "$@"
  stat -f -c 'room %S %b %f %a %c %d:%n' "$@"
}

# Looks upwards from each folder, as far as the mount that has it now.
mounts() (
  command -v findmnt >/dev/null || exit
  read_mounts
  configured=$(grep -hsE '^Where=|^[^#]*[[:blank:]]/' /etc/fstab /etc/systemd/system/*.mount /usr/lib/systemd/system/*.mount)
  for folder; do
    point=$(real_path "$folder")
    while [ -n "$point" ]; do
      if may_be_mount_point; then
        # A plain argument also matches the source of a bind mount, but findmnt has -M only since 2.28.
        if findmnt -M / >/dev/null; then exactly=-M; else exactly=--; fi
        now=$(at_point -r -o FSTYPE,MAJ:MIN | tail -n 1)
        mount_point
        [ -z "$now" ] || break
      fi
      point=${point%/*}
    done
    [ -n "$point" ] || case $(stat -f -c %T /) in tmpfs | ramfs) echo 'volatile /' ;; esac
  done
)

# Rules most folders out without a program. fstab may name a mount point by a link, or with escapes.
may_be_mount_point() {
  case $point in *[[:space:]\\]*) return ;; esac
  case $configured in *\\*) return ;; esac
  # shellcheck disable=SC3013 # dash, bash and busybox all have -ef
  for word in $configured; do ! [ "${word#Where=}" -ef "$point" ] || return 0; done
  [ ! -e "$point" ] || is_mounted "$point"
}

at_point() {
  [ "$exactly" = -M ] || [ "$1" != --fstab ] || [ "$(readlink -m "$(findmnt -s -n -f -o TARGET "$point")")" = "$point" ] || return 0
  findmnt -n "$@" "$exactly" "$point"
}

# This reads the files, because systemd may not have read them since they were edited.
mount_point() {
  case $now in tmpfs* | ramfs*) printf 'volatile %s\n' "$point" && return ;; esac
  source=$(at_point --fstab -f -o SOURCE)
  file=$(grep -lsxF -e "Where=$point" -e "Where=$point/" /etc/systemd/system/*.mount /usr/lib/systemd/system/*.mount | head -n 1)
  # fstab overrides the unit of a package.
  case ${source:+listed}$file in listed/usr/*) file= ;; esac
  is_manual=
  if [ -n "$file" ]; then
    source=$(sed -n 's/^What *= *//p' "$file")
    type=$(sed -n 's/^Type *= *//p' "$file")
    options=$(sed -n 's/^Options *= *//p' "$file")
    starts_at_boot "${file##*/}" || is_manual=yes
  elif [ -n "$source" ]; then
    file=/etc/fstab
    type=$(at_point --fstab -f -o FSTYPE)
    options=$(at_point --fstab -f -o OPTIONS)
    case ,$options, in *,x-systemd.automount,*) ;; *,noauto,*) is_manual=yes ;; esac
  else
    [ -z "$now" ] || printf 'unlisted %s\n' "$point"
    return
  fi
  printf 'point %s\nfile %s\nsource %s\n' "$point" "$file" "$source"
  [ -z "$now" ] || echo mounted
  if [ -n "$is_manual" ] && ! is_mounted_on_demand; then echo 'next manual'; else printf 'next %s\n' "$(next_mount)"; fi
  # A bind mount is only as good as the mount of its source.
  [ ! -d "$source" ] || [ -n "${is_bound:-}" ] || is_bound=yes mounts "$source"
}

# Whether a unit that starts at boot needs the mount, or a script seems to make it.
is_mounted_on_demand() {
  for other in $(systemctl show --property RequiredBy,WantedBy,TriggeredBy -- "$point" | cut -d = -f 2-); do
    case $other in *.target) ;; *) ! starts_at_boot "$other" || return 0 ;; esac
  done
  grep -hsE '^[^#]*\<mount ' /etc/rc.local /etc/systemd/system/*.service /etc/systemd/system/*.d/*.conf | grep -qF "$point"
}

# Only the usual types are compared, because others have several names.
next_mount() {
  next=$(next_disk)
  case ,$options, in *,bind,* | *,rbind,*) type=none ;; esac
  case $next:${now%% *}:$type:,$options, in
  mounts:ext?:xfs:* | mounts:ext?:btrfs:* | mounts:xfs:ext?:* | mounts:xfs:btrfs:*) echo wrongtype ;;
  mounts:btrfs:ext?:* | mounts:btrfs:xfs:*) echo wrongtype ;;
  mounts::* | *,ro*,rw,*) echo "$next" ;;
  mounts:*,ro,*) echo readonly ;;
  *) echo "$next" ;;
  esac
}

# Compares the source with what is mounted. btrfs and network file systems show no device, and pass.
next_disk() {
  case $source in
  UUID=* | LABEL=* | PARTUUID=* | PARTLABEL=*)
    command -v findfs >/dev/null || { echo mounts && return; }
    source=$(BLKID_FILE=/dev/null findfs "$source")
    ;;
  /[!/]*) ;;
  *) echo mounts && return ;;
  esac
  # shellcheck disable=SC3013 # dash, bash and busybox all have -ef
  if [ ! -e "$source" ]; then
    echo missing
  elif [ -z "$now" ]; then
    echo mounts
  elif [ -b "$source" ] && device=$(mountpoint -x "$source"); then
    case ${now#* } in 0:* | "$device") echo mounts ;; *) echo other ;; esac
  elif [ -d "$source" ] && ! [ "$source" -ef "$point" ]; then
    echo other
  else
    echo mounts
  fi
}
