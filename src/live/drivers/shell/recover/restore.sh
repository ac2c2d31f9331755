lock_host
case $(data) in
whole) # an earlier run has restored it
  rm -rf "$DATA_DIR/restored" "$DATA_DIR/restore-tools" ${BROUGHT:+"$BROUGHT"}
  exit
  ;;
empty) ;;
without-database) # an earlier run was interrupted
  [ ! -e "$DATA_DIR/member" ] || fail "$DATA_DIR has lost the database" "move $DATA_DIR/member elsewhere"
  rm -r "$WAL_DIR"
  ;;
without-log) # a start on an empty directory has failed
  [ -z "$(processes)" ] || fail "process $(processes) is using $DATA_DIR" "stop that process first"
  mv -T "$DATA_DIR/member" "$DATA_DIR/member.old-$(date +%s)"
  ;;
foreign)
  fail "$DATA_DIR has the data of another member" \
    "if another recovery has restored it, leave it alone; if it is the old data, run the previous script, which renames it"
  ;;
*) fail "$DATA_DIR has $(in_words "$(data)")" "first run the previous script, which renames the old data; if you already did, make a new plan: etcdplan recover" ;;
esac

# etcdctl restores up to 3.5, and etcdutl from 3.5 on.
[ -n "$ETCDUTL" ] || case $ETCD in */*) PATH=$(dirname "$ETCD"):$PATH ;; esac
tool=${ETCDUTL:-$(command -v etcdutl || command -v etcdctl)} || fail "there is no etcdutl" "install etcd's client programs"
export ETCDCTL_API=3
work=$DATA_DIR/restored
new=$work/new
rm -rf "$work"
labelled mkdir -p "$work"

if [ -n "$BROUGHT" ]; then
  # Its digest was checked when it arrived.
  BACKUP=$BROUGHT
elif [ -z "$BACKUP" ]; then
  set -- salvage "$DATA_DIR" --etcd "$ETCD" -o "$work/db" --may-link
  [ -z "$WAL_DIR" ] || set -- "$@" --wal-dir "$WAL_DIR"
  "$ETCDPLAN" "$@" >/dev/null
  BACKUP=$work/db
elif [ "$(sha256sum "$BACKUP" | cut -d ' ' -f 1)" != "$SHA256" ]; then
  fail "the backup of this plan is not on this host" "copy it here, as $BACKUP"
fi
# The output of `salvage` lacks the digest that etcd appends to a snapshot.
set -- "$BACKUP" --skip-hash-check
if "$tool" snapshot restore --help 2>&1 | grep -q bump-revision; then
  set -- "$@" --bump-revision "$RAISE" --mark-compacted
else
  echo "this etcd cannot raise revisions: restart all clients that watch or cache keys"
fi
"$tool" snapshot restore "$@" --name "$NAME" --data-dir "$new" --initial-cluster-token "$TOKEN" \
  --initial-cluster "$NAME=$(echo "$PEER_URLS" | sed "s/,/,$NAME=/g")" --initial-advertise-peer-urls "$PEER_URLS" >&2

# With this, anyone can tell where the data came from, and finish the restore.
printf '%s\n' "$RESTORE_MARKER" >"$new/member/restored.json"

[ -z "$OWNER" ] || labelled install -d -m 700 -o "$OWNER" -g "$(id -g "$OWNER")" "$DATA_DIR"
chown -R --reference="$DATA_DIR" "$new"
if [ -n "$WAL_DIR" ]; then
  make_log_parent
  # Move in two steps: to another disk, mv copies and is not atomic.
  rm -rf "$WAL_DIR.new"
  mv -T "$new/member/wal" "$WAL_DIR.new"
  sync "$WAL_DIR.new"/*
  mv -T "$WAL_DIR.new" "$WAL_DIR"
  sync "$(dirname "$WAL_DIR")"
fi
find "$new/member" -exec sync {} +
mv -T "$new/member" "$DATA_DIR/member"
sync "$DATA_DIR"
rm -rf "$work" "$DATA_DIR/restore-tools" ${BROUGHT:+"$BROUGHT"}
