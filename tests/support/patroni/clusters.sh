#!/usr/bin/env bash
# What the trial does to etcd, Patroni and PostgreSQL, and what it checks. All paths are in the trial's own folder.

topology=sandbox/topology.yaml
declare -A patroni_pids
# Patterns for Patroni's log.
demotion='demot(ed|ing)'
renewal='the leader with the lock'
following='a secondary, and following a leader'

fail() {
  echo "FAILED: $1" >&2
  exit 1
}

# await WHAT COMMAND...: waits for a state that Patroni reaches by itself.
await() {
  local deadline=$((SECONDS + 90))
  until "${@:2}" >/dev/null 2>&1; do
    [ $SECONDS -lt $deadline ] || fail "waited 90 s until $1"
    sleep 0.5
  done
}

# Runs a command once, and leaves what it prints in the file `output`.
run() {
  local status=0
  "$@" >output 2>&1 </dev/null || status=$?
  { echo "$(date +%T) \$ $*" && cat output; } >>commands.log
  [ $status = 0 ] || fail "\`$*\` exited with $status: $(cat output)"
}

# etcd

etcd_folder() { grep -m 1 "^$1[. ]" <<<"$SERVERS" | cut -d ' ' -f 2-; }
etcd_hosts() { grep -oE '127[0-9.]+:2379' $topology | paste -sd,; }
etcd_members() { grep -oE 'infra[0-9]+' $topology; }
etcdctl() { "$(etcd_folder 3.5.16)/etcdctl" --endpoints "$(etcd_hosts)" --command-timeout 30s "$@"; }
apply() { run etcdplan apply --yes "$@"; }

start_etcd() {
  run etcdplan sandbox up --etcd "$(etcd_folder 3.5.16)/etcd" --first-address 127.0.0.11
  run etcdctl user add root:secret
  run etcdctl user grant-role root root
  run etcdctl user add patroni:secret
  run etcdctl role add patroni
  run etcdctl role grant-permission patroni --prefix readwrite /service/
  run etcdctl user grant-role patroni patroni
  run etcdctl auth enable
  export ETCDPLAN_USER=root ETCDPLAN_PASSWORD=secret
}

# Gives the member's entry in the topology file a name and an address that no member has had.
spare=3
replace_entry() {
  sed -i -E "/name: $1,/ { s/$1/infra$spare/; s/127[0-9.]+/127.0.0.$((11 + spare))/g }" $topology
  spare=$((spare + 1))
}

set_version() {
  sed -i -E "s|^cluster:.*|cluster: { name: sandbox, version: \"$1\" }|; s|etcd: \"[^\"]*\"|etcd: \"$(etcd_folder "$1")/etcd\"|" $topology
}

# Kills all members but one, and deletes their data.
lose_quorum() {
  mapfile -t lost < <(etcd_members | tail -n +2)
  for member in "${lost[@]}"; do
    kill -KILL "$(cat sandbox/members/"$member"/*/etcd.pid)"
    rm -r "sandbox/members/$member"
  done
}

# recover_quorum [FLAG...]
recover_quorum() {
  for member in "${lost[@]}"; do replace_entry "$member"; done
  run etcdplan recover -f $topology "${lost[@]/#/--lost=}" "$@" -o recovery.json
  apply recovery.json "${lost[@]/#/--confirm-lost=}"
  configure_patroni
}

restore_backup() {
  run etcdplan recover -f $topology --backup backups/*.db --allow-outage -o recovery.json
  apply recovery.json
}

# Patroni. Node N is named pgN, and listens on 127.0.1.N.

# The timeouts are Patroni's defaults. The short `loop_wait` makes it call etcd during every step.
configure_patroni() {
  for node in 1 2; do
    install -d -o nobody pg$node
    install -m 644 /dev/stdin pg$node.yaml <<YAML
scope: trial
name: pg$node
etcd3: { hosts: "$(etcd_hosts)", username: patroni, password: secret }
restapi: { listen: "127.0.1.$node:8008", connect_address: "127.0.1.$node:8008" }
watchdog: { mode: "off" }
bootstrap:
  dcs: { ttl: 30, retry_timeout: 10, loop_wait: 2 }
  initdb: [no-sync]
postgresql:
  listen: 127.0.1.$node:5432
  connect_address: 127.0.1.$node:5432
  data_dir: $PWD/pg$node/data
  pgpass: $PWD/pg$node/pgpass
  basebackup: [no-sync, checkpoint: fast]
  authentication: { superuser: { username: postgres }, replication: { username: replicator } }
  parameters: { unix_socket_directories: "", dynamic_shared_memory_type: mmap }
  pg_hba: [host all all 127.0.0.0/8 trust, host replication all 127.0.0.0/8 trust]
YAML
  done
}

start_patroni() {
  HOME=$PWD/pg$1 setpriv --reuid nobody --regid nogroup --clear-groups python -m patroni "pg$1.yaml" >>"pg$1.log" 2>&1 &
  patroni_pids[$1]=$!
}

stop_patroni() {
  kill "${patroni_pids[$1]}"
  wait "${patroni_pids[$1]}" || fail "Patroni on pg$1 exited with $?"
}

# Starts Patroni on this node, and on the other node once this one has the lock.
start_patroni_first_on() {
  local before
  before=$(renewals)
  start_patroni "$1"
  await "pg$1 has the lock" logged_at_least $((before + 1)) "$renewal"
  start_patroni $((3 - $1))
}

patronictl() { python -c 'from patroni.ctl import ctl; ctl()' -c pg1.yaml "$@"; }
is_paused() { run patronictl show-config && grep -q '^pause: true' output; }
logged() { cat pg?.log | grep -ciE "$1" || true; }
logged_at_least() { [ "$(logged "$2")" -ge "$1" ]; }
demotions() { logged "$demotion"; }
renewals() { logged "$renewal"; }

# PostgreSQL

# sql STATEMENT [NODE]: by default, on the node that accepts writes.
sql() {
  local server='host=127.0.1.1,127.0.1.2 target_session_attrs=read-write'
  [ $# = 1 ] || server=host=127.0.1.$2
  psql --no-psqlrc --quiet --tuples-only --no-align --command "$1" "$server user=postgres connect_timeout=10"
}
primary() { sql 'SELECT host(inet_server_addr())' | cut -d . -f 4; }
is_primary() { [ "$(primary)" = "$1" ]; }
is_read_only() { [ "$(sql 'SELECT pg_is_in_recovery()' "$1")" = t ]; }
has_replica() { [ "$(sql "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'")" = 1 ]; }
timeline() { sql 'SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8)' | sed 's/^0*//'; }

# Each row is one transaction, and is never tried again.
write_rows() {
  for ((row = 1; ; row++)); do
    if sql "INSERT INTO rows VALUES ($row)" 2>>client.log; then echo $row >>acknowledged; else echo $row >>failed; fi
    sleep 0.1
  done
}
has_acknowledged() { [ "$(wc -l <acknowledged)" -ge "$1" ]; }

# Checks

# What a failover, a demotion or a failed transaction changes.
state() { echo "primary pg$(primary), timeline $(timeline), $(demotions) lines on demotion, $(wc -l <failed) failed transactions"; }

# Waits until the primary has renewed its lock three more times, so that a late reaction of Patroni shows too.
settle() {
  await "the primary renews its lock" logged_at_least $(($(renewals) + 3)) "$renewal"
  await "the replica streams" has_replica
  await "the replica's Patroni follows the leader" logged_at_least $(($(logged "$following") + 1)) "$following"
  await "the client writes" has_acknowledged $(($(wc -l <acknowledged) + 5))
}

check_rows() {
  local missing
  sort acknowledged >expected
  sql 'SELECT id FROM rows' | sort >found
  missing=$(comm -23 expected found | wc -l)
  [ "$missing" = 0 ] || fail "$missing acknowledged rows are not on the primary"
}

# step TITLE COMMAND...: afterwards, etcd matches its file, and the only primary has every acknowledged row.
step() {
  printf '%4d s  %s: ' $SECONDS "$1"
  "${@:2}"
  settle
  is_read_only $((3 - $(primary))) || fail "both nodes accept writes"
  check_rows
  run etcdplan plan -f $topology
  grep -q 'No changes' output || fail "etcd does not match its file: $(cat output)"
  run patronictl list
  echo "primary pg$(primary), timeline $(timeline), $(wc -l <expected) rows, $(wc -l <failed) failed transactions"
}

# unnoticed COMMAND...: the command causes no failover, no demotion and no failed transaction.
unnoticed() {
  local before
  before=$(state)
  "$@"
  settle
  [ "$(state)" = "$before" ] || fail "before: $before; after: $(state)"
}
