# yaml-language-server: $schema=topology.v1.json
# For editors: etcdplan schema topology > topology.v1.json
apiVersion: etcdplan/v2
cluster:
  name: my-cluster                # choose a name
  id: "000000000000001d"          # refuses any other cluster
# driver: { kind: ssh }           # default: apply prints a script for each step on a machine
# host: { dataDir: /var/lib/etcd }
policy:
  allowEvenVoters: true           # one voter fewer would tolerate as many failures
members:
  # its name `a=b\u{a}# ` is invalid or already in use
  # correct the entry, and review the plan before you apply it
  - name: member-0000000000000002
    peerURLs: [http://10.0.0.2:2380]
    clientURLs: [http://10.0.0.2:2379]
  - name: m1
    peerURLs: [http://10.0.0.1:2380]
    clientURLs: [http://10.0.0.1:2379]
  # its name `m1` is invalid or already in use
  # correct the entry, and review the plan before you apply it
  - name: member-0000000000000003
    peerURLs: [http://10.0.0.3:2380]
    clientURLs: [http://10.0.0.3:2379]
  # it has never started, so it has no name
  # it advertises no client URL that others can use
  # correct the entry, and review the plan before you apply it
  - name: member-0000000000000004
    peerURLs: [http://10.0.0.4:2380]
    clientURLs: [http://10.0.0.4:2379]
    id: "0000000000000004"
