lock_host
# Runs a command on the source host.
there() {
  if [ -z "$FROM_HOST" ]; then sh -c "$1"; else ssh "$FROM_HOST" "cd / && $1"; fi
}

# copy FROM TO, verified by checksums
copy() {
  sums="find . -type f -exec sha256sum {} + | sort"
  labelled mkdir -p "$2"
  there "tar -C $1 -cf - ." | tar -C "$2" -xpf -
  copied=$(cd "$2" && eval "$sums")
  [ -n "$copied" ] || fail "cannot verify the copy of $1" \
    "check that the directory has files, and that sha256sum is installed"
  [ "$(there "cd $1 && $sums")" = "$copied" ] ||
    fail "the copy differs from $1" "check the free space in $DATA_DIR; nothing was changed"
}

there true || fail "cannot log in to $FROM_HOST from here" "give root ssh access to it, and run the same command again"
if [ -n "$LOCATE" ]; then
  located=$(printf %s "$LOCATE" | there sh)
  quoted() { printf '%s\n' "$located" | sed -n "s/'/'\\\\''/g; s/^$1 \(..*\)/'\1'/p"; }
  FROM_DIR=$(quoted data-dir) FROM_WAL_DIR=$(quoted wal-dir)
fi
if ! there "[ -e $FROM_DIR/member ]"; then
  [ "$(data)" != whole ] || exit 0 # an earlier run has brought it
  fail "there is no data in $FROM_DIR" "let a new member take its place: etcdplan plan --replace $MEMBER"
fi
pids=$(processes)$(there "find /proc/[0-9]*/fd -lname $FROM_DIR'/member/*' 2>/dev/null | cut -d / -f 3 | sort -u")
[ -z "$pids" ] || fail "process $pids is still using the data" "stop that process first"
printf %s "$AT_SOURCE" | there sh ||
  fail "the data stays on ${FROM_HOST:-this host}" "fix the problem above on that host, and run this script again"

# etcd must never start on a partial copy, so the copy is renamed only when it is complete.
partial=$DATA_DIR/partial
rm -rf "$partial"
copy "$FROM_DIR/member" "$partial/member"
[ -z "$FROM_WAL_DIR" ] || copy "$FROM_WAL_DIR" "$partial/member/wal"
found=$(DATA_DIR=$partial && WAL_DIR='' && data)
[ "$found" = whole ] || fail "$FROM_DIR has $(in_words "$found"); expected the data of $MEMBER" \
  "set host.dataDir in the topology file to the member's data directory"
if [ -e "$DATA_DIR/member" ]; then mv "$DATA_DIR/member" "$DATA_DIR/member.old-$(date +%s)"; fi
[ "$(stat -L -c %u "$DATA_DIR")" != 0 ] || chown --reference="$partial/member" "$DATA_DIR"
make_log_parent
[ -z "$WAL_DIR" ] || mv -T "$partial/member/wal" "$WAL_DIR"
mv "$partial/member" "$DATA_DIR/member"
rmdir "$partial"
sync -f "$DATA_DIR" ${WAL_DIR:+"$WAL_DIR"}

# Rename the old data, so that etcd cannot start on both copies.
there "mv -T --backup=numbered $FROM_DIR/member $FROM_DIR/member.moved-away && sync $FROM_DIR"
