# yaml-language-server: $schema=../../schemas/topology.v1.json
# infra2's machine is dead: infra3 takes its place, over ssh.
apiVersion: etcdplan/v2
cluster: { name: prod-eu }
driver: { kind: ssh }
members:
  - name: infra0
    peerURLs: [http://192.0.2.11:2380]
    clientURLs: [http://192.0.2.11:2379]
  - name: infra1
    peerURLs: [http://192.0.2.12:2380]
    clientURLs: [http://192.0.2.12:2379]
  - name: infra3
    peerURLs: [http://192.0.2.14:2380]
    clientURLs: [http://192.0.2.14:2379]
