lock_host
case $(data) in
"its data") exit ;; # an earlier run has restored it
"no data") ;;
"a log without a database") # an earlier run was interrupted
  [ ! -e "$DATA_DIR/member" ] || fail "$DATA_DIR has lost the database" "put it elsewhere"
  rm -r "$WAL_DIR"
  ;;
*) fail "$DATA_DIR has $(data)" "put it aside first, with the script before this one; if that was done: etcdplan recover" ;;
esac

# etcdctl restores up to 3.5, and etcdutl from 3.5 on.
case $ETCD in */*) PATH=$(dirname "$ETCD"):$PATH ;; esac
tool=$(command -v etcdutl || command -v etcdctl) || fail "there is no etcdutl" "install etcd's client programs"
export ETCDCTL_API=3
new=$DATA_DIR/restored
rm -rf "$new" "$new.db"
mkdir -p "$DATA_DIR"

if [ -z "$BACKUP" ]; then
  set -- salvage "$DATA_DIR" --etcd "$ETCD" -o "$new.db"
  [ -z "$WAL_DIR" ] || set -- "$@" --wal-dir "$WAL_DIR"
  "$ETCDPLAN" "$@"
  BACKUP=$new.db
elif [ "$(sha256sum "$BACKUP" | cut -d ' ' -f 1)" != "$SHA256" ]; then
  fail "the backup of this plan is not on this host" "copy it here, as $BACKUP"
fi
# The output of `salvage` lacks the digest that etcd appends to a snapshot.
set -- "$BACKUP" --skip-hash-check
if "$tool" snapshot restore --help 2>&1 | grep -q bump-revision; then
  set -- "$@" --bump-revision "$RAISE" --mark-compacted
else
  echo "this etcd cannot raise revisions: restart whatever watches or caches keys"
fi
"$tool" snapshot restore "$@" --name "$NAME" --data-dir "$new" --initial-cluster-token "$TOKEN" \
  --initial-cluster "$NAME=$(echo "$PEER_URLS" | sed "s/,/,$NAME=/g")" --initial-advertise-peer-urls "$PEER_URLS"

chown -R --reference="$DATA_DIR" "$new"
if [ -n "$WAL_DIR" ]; then
  # Move in two steps: to another disk, mv copies and is not atomic.
  rm -rf "$WAL_DIR.new"
  mv -T "$new/member/wal" "$WAL_DIR.new"
  mv -T "$WAL_DIR.new" "$WAL_DIR"
fi
mv "$new/member" "$DATA_DIR/member"
rm -rf "$new" "$new.db"
