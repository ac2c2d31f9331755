# Five members on this machine, each on an address of its own. The quickstart starts
# with the first three, and gives whoever leads them a new machine: 127.0.0.16.
apiVersion: etcdplan/v1
cluster:
  name: quickstart
driver:
  kind: process
  process: { etcd: etcd, root: members }
members:
  - name: infra0
    peerURLs: [http://127.0.0.11:2380]
    clientURLs: [http://127.0.0.11:2379]
  - name: infra1
    peerURLs: [http://127.0.0.12:2380]
    clientURLs: [http://127.0.0.12:2379]
  - name: infra2
    peerURLs: [http://127.0.0.13:2380]
    clientURLs: [http://127.0.0.13:2379]
  - name: infra3
    peerURLs: [http://127.0.0.14:2380]
    clientURLs: [http://127.0.0.14:2379]
  - name: infra4
    peerURLs: [http://127.0.0.15:2380]
    clientURLs: [http://127.0.0.15:2379]
