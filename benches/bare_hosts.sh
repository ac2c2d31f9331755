#!/usr/bin/env bash
# The jobs of bare_hosts.rs: bare_hosts.sh FUNCTION [ARGUMENT...], in the directory of the test hosts.
#
# The manual way reuses one ssh connection per host, and works on all hosts in parallel. It verifies the archive, refuses
# a host that has data or a listener, starts a new cluster's members together, and joins a replacement as a learner.
set -euo pipefail
machines=$(dirname "$(realpath "${BASH_SOURCE[0]}")")/../tests/machines
mkdir -p operator
cd operator

address() { echo "10.77.0.1$1"; }
peer_url() { echo "https://$(address "$1"):2380"; }
client_url() { echo "https://$(address "$1"):2379"; }
login() { ssh -F ../ssh/config -o ControlMaster=auto -o ControlPersist=60 -S "master-$1" "$(address "$1")" "${@:2}"; }

# in_parallel HOSTS COMMAND...: runs the command with each host as its last argument.
in_parallel() {
  local host job jobs=()
  for host in $1; do
    "${@:2}" "$host" &
    jobs+=($!)
  done
  for job in "${jobs[@]}"; do wait "$job"; done
}

# etcdctl HOSTS ARGUMENT...
etcdctl() {
  local endpoints host
  for host in $1; do endpoints+=${endpoints:+,}$(client_url "$host"); done
  ../etcdctl --cacert ca.crt --cert client.crt --key client.key --endpoints "$endpoints" "${@:2}"
}

retry() {
  until "$@"; do
    ((SECONDS < 120)) || exit 1
    sleep 0.05
  done
}

# Packs the etcd under test as a release archive.
pack() {
  local programs release
  programs=$(dirname "$(realpath ../etcdctl)")
  release=etcd-v$("$programs/etcd" --version | sed -n 's/^etcd Version: //p')-linux-$(dpkg --print-architecture)
  mkdir ../release
  cd ../release
  tar -czhf "$release.tar.gz" -C "$programs" --transform "s,^,$release/," etcd etcdctl etcdutl
  sha256sum "$release.tar.gz" >SHA256SUMS
}

write_topology() {
  local host
  cat <<END
apiVersion: etcdplan/v2
cluster: { name: bed, version: "$(cut -d - -f 2 ../release/SHA256SUMS | tr -d v)" }
driver: { kind: ssh, ssh: { configFile: ../ssh/config } }
install: { from: ../release }
tls: { ca: ca.crt, caKey: ca.key }
members:
END
  for host in "$@"; do echo "- { name: h$host, address: $(address "$host") }"; done
} >bed.yaml

# Leaves four hosts with only ssh and sudo, and an operator without a CA or a cache.
prepare_create() {
  find . -mindepth 1 -delete
  in_parallel '1 2 3 4' "$machines/hosts" reinstall
  write_topology 1 2 3
}

# h3 is a follower, and has been without power for 8 s when this returns.
prepare_dead() {
  retry etcdctl '1 2 3' move-leader "$(etcdctl 1 endpoint status | cut -d , -f 2 | tr -d ' ')"
  write_topology 1 2 4
  # If its connections stayed open, etcdplan would first wait until they had been silent for 5 s.
  "$machines/hosts" in 3 systemctl stop etcd
  "$machines/hosts" off 3
  sleep 8
}

# check_and_log_out HOST...: these hosts must be the cluster's healthy voters, and refuse a client without a certificate.
check_and_log_out() {
  local host
  [ -e client.crt ] || issue client
  etcdctl "$*" endpoint health
  diff <(for host in "$@"; do echo "started, h$host, $(peer_url "$host"), false"; done) \
    <(etcdctl "$1" member list | cut -d ' ' -f 2-4,6 | sort)
  if curl --silent --noproxy '*' --cacert ca.crt "$(client_url "$1")/version"; then return 1; fi
  for host in 1 2 3 4; do [ ! -e "master-$host" ] || login "$host" -O exit; done
}

# certificate NAME OPTION...: writes NAME.crt and NAME.key.
certificate() {
  openssl req -config /dev/null -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 365 \
    -subj "/CN=$1" -out "$1.crt" -keyout "$1.key" "${@:2}"
}

make_ca() { certificate ca -days 3650 -addext basicConstraints=critical,CA:TRUE; }
issue() { certificate "$@" -CA ca.crt -CAkey ca.key -addext extendedKeyUsage=serverAuth,clientAuth; }
etcdplan() { XDG_CACHE_HOME=$PWD/cache XDG_STATE_HOME=$PWD/state "$ETCDPLAN" "$@"; }

create_with_etcdplan() {
  make_ca
  etcdplan apply -f bed.yaml --bootstrap --yes
}

dead_with_etcdplan() { etcdplan apply -f bed.yaml --yes; }

create_manually() {
  make_ca
  issue client
  verify_archive
  in_parallel '1 2 3' install_etcd
  in_parallel '1 2 3' start_etcd "h1=$(peer_url 1),h2=$(peer_url 2),h3=$(peer_url 3)" new
  retry etcdctl '1 2 3' endpoint health
}

# The new host is prepared during the health check, so a failure of either leaves the membership unchanged.
dead_manually() {
  local installer probe dead added learner
  { verify_archive && install_etcd 4; } &
  installer=$!
  etcdctl 3 endpoint status --command-timeout 1s &
  probe=$!
  etcdctl '1 2' endpoint health
  dead=$(etcdctl '1 2' member list | grep ', h3,' | cut -d , -f 1)
  if wait "$probe"; then return 1; fi
  wait "$installer"

  retry etcdctl '1 2' member remove "$dead"
  added=$(retry etcdctl '1 2' member add h4 --learner --peer-urls "$(peer_url 4)")
  read -r _ learner _ <<<"$added"
  start_etcd "$(grep ^ETCD_INITIAL_CLUSTER= <<<"$added" | cut -d '"' -f 2)" existing 4
  retry etcdctl '1 2' member promote "$learner"
  retry etcdctl '1 2 4' endpoint health
}

verify_archive() { (cd ../release && sha256sum --check SHA256SUMS); }

install_etcd() {
  login "$1" sudo sh -e <<'END'
test ! -e /var/lib/etcd/member
test -z "$(ss -Hltn 'sport = 2379 or sport = 2380')"
id etcd || useradd --system --home-dir /var/lib/etcd --shell /usr/sbin/nologin etcd
install -d -o etcd -g etcd -m 700 /var/lib/etcd /etc/etcd/pki
cat >/etc/systemd/system/etcd.service <<UNIT
[Unit]
Wants=network-online.target
After=network-online.target

[Service]
Type=notify
User=etcd
EnvironmentFile=/etc/default/etcd
ExecStart=/usr/local/bin/etcd
Restart=on-failure

[Install]
WantedBy=multi-user.target
UNIT
END
  cat ../release/*.tar.gz | login "$1" sudo tar -xz --no-same-owner --strip-components 1 -C /usr/local/bin
  issue "h$1" -addext "subjectAltName=DNS:h$1,IP:$(address "$1"),IP:127.0.0.1"
  tar -c --owner etcd --group etcd ca.crt "h$1".{crt,key} | login "$1" sudo tar -x -C /etc/etcd/pki
}

# start_etcd INITIAL-CLUSTER STATE HOST. With `new` left in its settings, a member that loses its data could start a second cluster.
start_etcd() {
  login "$3" sudo sh -e <<END
cat >/etc/default/etcd <<SETTINGS
ETCD_NAME=h$3
ETCD_DATA_DIR=/var/lib/etcd
ETCD_INITIAL_CLUSTER=$1
ETCD_INITIAL_CLUSTER_STATE=$2
ETCD_INITIAL_ADVERTISE_PEER_URLS=$(peer_url "$3")
ETCD_LISTEN_PEER_URLS=$(peer_url "$3")
ETCD_ADVERTISE_CLIENT_URLS=$(client_url "$3")
ETCD_LISTEN_CLIENT_URLS=$(client_url "$3")
$(for prefix in ETCD ETCD_PEER; do
    echo "${prefix}_CERT_FILE=/etc/etcd/pki/h$3.crt"
    echo "${prefix}_KEY_FILE=/etc/etcd/pki/h$3.key"
    echo "${prefix}_TRUSTED_CA_FILE=/etc/etcd/pki/ca.crt"
    echo "${prefix}_CLIENT_CERT_AUTH=true"
  done)
SETTINGS
systemctl enable --now etcd
sed -i s/STATE=new/STATE=existing/ /etc/default/etcd
END
}

"$@"
