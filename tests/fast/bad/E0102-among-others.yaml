# Größe: fünf
apiVersion: etcdplan/v1
cluster: { name: "größer" , nmae: x }
members:
  - { name: "größer", peerURLs: [http://192.0.2.11:2380], clientURLs: [http://192.0.2.11:2379], zoen: 北京 }
  - { name: "größer", peerURLs: ["http://192.0.2.12:2380/größe"], clientURLs: [http://192.0.2.11:2379] }
policy: { stepTimeout: "bald", allowEvenVoters: true }
