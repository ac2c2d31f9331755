# If the topology file names no data directory, find it from the process that has the member's log open.
# There is no process after a removal or between restarts, so try what units and static pods name too.
if [ -z "$DATA_DIR" ]; then
  logs=$(find /proc/[0-9]*/fd -lname '*/member/wal/*' -printf '%l\n' 2>/dev/null || true)
  stored=$(
    for unit in ${UNIT:-$(etcd_units)}; do [ "$unit" = none ] || directory_of "$unit"; done
    manifests | while read -r manifest; do pod_directories "$manifest"; done
    echo /var/lib/etcd
  )
  # With a separate log, the ids would match whichever directory is tried first.
  [ -z "$WAL_DIR" ] || stored=
  for DATA_DIR in $(echo "$logs" | sed 's,/member/wal/.*,,' | sort -u) $stored ''; do
    case $(data) in whole | empty-log) break ;; esac
  done
fi

# Take only a unit whose main process uses the data: an operator's shell runs in a unit too.
for pid in ${DATA_DIR:+$(processes)}; do
  [ -z "$UNIT" ] || break
  UNIT=$(sed -n 's,.*/\([^/]*\.service\)$,\1,p' "/proc/$pid/cgroup" | head -n 1)
  [ -z "$UNIT" ] || [ "$(property MainPID)" = "$pid" ] || UNIT=
done
if [ -z "$UNIT" ] && [ -n "$DATA_DIR" ]; then
  for unit in $(etcd_units); do
    is_data_dir "$(directory_of "$unit")" || continue
    if [ -z "$UNIT" ] || is_in_use "$unit"; then UNIT=$unit; fi
  done
fi
UNIT=${UNIT:-etcd.service}
if [ ! -d /run/systemd/system ] || [ "$(property LoadState)" = not-found ]; then UNIT=none; fi

# It may be the unit of another member, whose data is elsewhere.
if [ "$UNIT" != none ]; then
  read_settings
  setting ETCD_WAL_DIR
  given=$WAL_DIR
  WAL_DIR=${WAL_DIR:-$value}
  setting ETCD_DATA_DIR
  DATA_DIR=${DATA_DIR:-$value}
  if [ "$DATA_DIR" != "$value" ] && [ "$(DATA_DIR=$value && data)" = foreign ]; then
    UNIT=none WAL_DIR=$given
  fi
fi
WAL_DIR=${WAL_DIR%/}
[ -n "$DATA_DIR" ] || export is_guess=yes
DATA_DIR=${DATA_DIR:-/var/lib/etcd}
