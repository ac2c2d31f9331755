# An etcdplan sandbox. Change the members below, then plan and apply.
apiVersion: etcdplan/v1
cluster: { name: sandbox }
driver: { kind: process, process: { etcd: "etcd", root: members } }
policy: { stepTimeout: 1m, allowEvenVoters: false, syncSettings: true }
members:
  - { name: infra0, peerURLs: [http://127.0.50.11:2380], clientURLs: [http://127.0.50.11:2379] }
  - { name: infra1, peerURLs: [http://127.0.50.12:2380], clientURLs: [http://127.0.50.12:2379] }
  - { name: infra2, peerURLs: [http://127.0.50.13:2380], clientURLs: [http://127.0.50.13:2379] }
