apiVersion: etcdplan/v1
cluster: { name: sandbox }
driver: { kind: exec, exec: { start: [ops/host, start], stop: [ops/host, stop], check: [sh, check], timeout: 90s, relay: [ops/host, relay], endRelay: [ops/host, end], forceNew: [ops/host, force] } }
members:
  - { name: infra0, peerURLs: [http://127.0.50.11:2380], clientURLs: [http://127.0.50.11:2379] }
  - { name: infra1, peerURLs: [http://127.0.50.22:2380], clientURLs: [http://127.0.50.22:2379], data: inPlace }
  - { name: infra3, peerURLs: [http://127.0.50.24:2380], clientURLs: [http://127.0.50.24:2379], data: inPlace }
