# yaml-language-server: $schema=topology.v1.json
# For the line above: etcdplan schema topology > topology.v1.json

# Cluster 2bc923b4f6bb45d3 as it was at 2026-12-25T12:42:47Z, written by etcdplan adopt.
# What is commented out is optional.

apiVersion: etcdplan/v1
cluster:
  name: infra                      # what the members' names begin with: write what people call it
  id: "2bc923b4f6bb45d3"           # refuses any other cluster that answers
  # version: "3.5.30"              # what every member runs now; another one here upgrades them
connect:                           # paths are relative to this file
  endpoints: [http://127.0.50.11:2379]
# driver:                          # how processes on hosts are reached; without it: by hand
#   kind: exec
#   exec:
#     start: [ops/etcd-on-host, start]
#     stop: [ops/etcd-on-host, stop]
# host:                            # defaults for every member's host
#   dataDir: /var/lib/etcd         # where etcd keeps its data there
members:
  - name: infra0
    peerURLs: [http://127.0.50.11:2380]
    clientURLs: [http://127.0.50.11:2379]
    # zone: eu-1a                  # failure domain: plans warn if one holds too many voters
    # protect: true                # any plan that removes it is refused
    # host:                        # where it differs from the defaults
    #   dataDir: /data/etcd
  - name: infra1
    peerURLs: [http://127.0.50.12:2380]
    clientURLs: [http://127.0.50.12:2379]
  - name: infra2
    peerURLs: [http://127.0.50.13:2380]
    clientURLs: [http://127.0.50.13:2379]
# policy:
#   minCanLose: 1                  # no step may leave fewer to spare
