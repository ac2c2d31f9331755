#!/usr/bin/env bash
# The jobs of everyday.rs: everyday.sh FUNCTION [ARGUMENT], in the directory of the test hosts.
#
# The manual way reuses one ssh connection per host, never restarts the leader, joins as a learner, and waits for
# all members to be healthy after each change.
set -euo pipefail

# The hosts that run a member after the job, the one that does not, the one that joins, and the setting's value.
hosts='1 2 3' unused=4 joining='' value=10000
# shellcheck source=/dev/null
[ ! -e job ] || . ./job

# etcdctl HOSTS ARGUMENT...: retries until etcd accepts the call.
etcdctl() {
  local endpoints host
  for host in $1; do endpoints+=${endpoints:+,}https://10.77.0.1$host:2379; done
  until ./etcdctl --cacert ca.crt --cert client.crt --key client.key --endpoints "$endpoints" "${@:2}"; do
    ((SECONDS < 120)) || exit 1
    sleep 0.05
  done
}

login() { ssh -F ssh/config -o ControlMaster=auto -o ControlPersist=60 -S "master-$1" "10.77.0.1$1" "${@:2}"; }
as_root() { login "$1" sudo sh -e; }
peer_url() { echo "https://10.77.0.1$1:2380"; }

# Sets `leader`, `follower` and `id` from one call.
survey() {
  local endpoint member rest
  while IFS=', ' read -r endpoint member rest; do
    endpoint=${endpoint%:*}
    id[${endpoint: -1}]=$member
    if [[ $rest = *'true, false'* ]]; then leader=${endpoint: -1}; else follower=${endpoint: -1}; fi
  done < <(etcdctl "$1" endpoint status)
}

prepare() {
  # The other jobs expect that the members already have the file's setting.
  if [ ! -e job ] && [ "$1" != setting ]; then
    prepare setting
    setting_with_etcdplan
  fi
  case $1 in
  setting) value=$((value + 1)) ;;
  replace | leader)
    survey "$hosts"
    local leaving=$follower
    [ "$1" != leader ] || leaving=$leader
    ssh -F ssh/config "10.77.0.1$unused" sudo rm -rf /var/lib/etcd/default/member
    hosts=${hosts/$leaving/$unused} joining=$unused unused=$leaving
    ;;
  esac
  declare -p hosts unused joining value >job
  cat >bed.yaml <<END
apiVersion: etcdplan/v2
cluster: { name: bed }
connect: { caFile: ca.crt, certFile: client.crt, keyFile: client.key }
driver: { kind: ssh, ssh: { configFile: ssh/config } }
policy: { minHealthyTime: ${MIN_HEALTHY_TIME:-0s} }
host: { env: { ETCD_SNAPSHOT_COUNT: "$value" } }
members:
END
  for host in $hosts; do
    echo "- { name: h$host, peerURLs: ['$(peer_url "$host")'], clientURLs: ['https://10.77.0.1$host:2379'] }"
  done >>bed.yaml
}

# Both ways must leave the cluster that the file describes.
check_and_log_out() {
  plan_with_etcdplan
  for host in 1 2 3 4; do [ ! -e "master-$host" ] || login "$host" -O exit; done
}

plan_with_etcdplan() { "$ETCDPLAN" plan -f bed.yaml --detailed-exitcode; }
setting_with_etcdplan() { "$ETCDPLAN" apply -f bed.yaml --yes; }
replace_with_etcdplan() { "$ETCDPLAN" apply -f bed.yaml --yes; }
etcdctl_with_etcdplan() { "$ETCDPLAN" etcdctl -f bed.yaml -- endpoint status --cluster; }

etcdctl_manually() {
  local host=10.77.0.1${hosts%% *}
  ssh -F ssh/config "$host" sudo etcdctl --endpoints "https://$host:2379" --cacert /etc/etcd/ca.crt --cert /etc/etcd/server.crt \
    --key /etc/etcd/server.key endpoint status --cluster
}

plan_manually() {
  local readers=()
  for host in $hosts; do
    as_root "$host" <<<'etcd --version; systemctl show etcd; df /var/lib/etcd; cat /etc/default/etcd' &
    readers+=($!)
  done
  survey "$hosts"
  for reader in "${readers[@]}"; do wait "$reader"; done
}

# Prints the commands that set these variables.
configure() {
  for setting in "ETCD_SNAPSHOT_COUNT=$value" "$@"; do
    echo "sed -i /^${setting%%=*}=/d /etc/default/etcd; echo $setting >>/etc/default/etcd"
  done
}

setting_manually() {
  etcdctl "$hosts" endpoint health
  survey "$hosts"
  for host in ${hosts/$leader/} $leader; do
    [ "$host" != "$leader" ] || etcdctl "$leader" move-leader "${id[follower]}"
    as_root "$host" <<<"$(configure); systemctl restart etcd"
    etcdctl "$hosts" endpoint health
  done
}

replace_manually() {
  local before=${hosts/$joining/$unused} added learner settings
  etcdctl "$before" endpoint health
  survey "$before"
  added=$(etcdctl "$leader" member add "h$joining" --learner --peer-urls "$(peer_url "$joining")")
  read -r _ learner _ <<<"$added"
  mapfile -t settings < <(grep ^ETCD_ <<<"$added")
  settings+=("ETCD_ADVERTISE_CLIENT_URLS=https://10.77.0.1$joining:2379")
  as_root "$joining" <<<"$(configure "${settings[@]}"); systemctl enable --now etcd"
  etcdctl "$leader" member promote "$learner"
  etcdctl "$joining" endpoint health
  if [ "$unused" = "$leader" ]; then
    etcdctl "$leader" move-leader "${id[follower]}"
    leader=$follower
  fi
  etcdctl "$leader" member remove "${id[unused]}"
  as_root "$unused" <<<'systemctl disable --now etcd'
  etcdctl "$hosts" endpoint health
}

leader_manually() { replace_manually; }
leader_with_etcdplan() { replace_with_etcdplan; }

"$@"
