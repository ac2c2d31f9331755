# Stores the state of each cluster in this repository. The plan job reads that, and so needs no credentials.
name: etcd record
on:
  # After each of these, whether or not it has succeeded. The job takes nothing from that run.
  workflow_run: # zizmor: ignore[dangerous-triggers]
    workflows: [etcd apply, etcd manual run]
    types: [completed]
    branches: [main]
  schedule:
    - cron: 41 * * * *
  workflow_dispatch:
permissions: {}
concurrency: etcd-record
jobs:
  record:
    runs-on: [self-hosted, etcd-apply] # reaches the hosts; restrict it to the main branch
    timeout-minutes: 30
    environment: etcd # holds the secrets; restrict it to the main branch
    permissions: { contents: write } # for refs/etcdplan/recordings
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: { persist-credentials: false }
      - uses: OWNER/etcdplan@COMMIT
        with:
          command: record
          files: clusters
          ssh-key: ${{ secrets.ETCD_SSH_KEY }}
          secret-files: ${{ secrets.ETCD_SECRET_FILES }}
        env:
          ETCDPLAN_SUDO_PASSWORD: ${{ secrets.ETCD_SUDO_PASSWORD }}
