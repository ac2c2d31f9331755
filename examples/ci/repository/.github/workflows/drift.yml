# Every night: fails if a cluster is not healthy, differs from its file, or has an unfinished apply.
name: etcd drift
on:
  schedule:
    - cron: 17 3 * * *
  workflow_dispatch:
permissions: { contents: read }
jobs:
  drift:
    runs-on: [self-hosted, etcd-apply] # reaches the hosts; restrict it to the main branch
    timeout-minutes: 30
    environment: etcd # holds the secrets; restrict it to the main branch
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: { persist-credentials: false }
      - uses: OWNER/etcdplan@COMMIT
        with:
          command: drift
          files: clusters
          flags: --refresh # also finds settings that were edited on a host; needs the `ssh` driver
          ssh-key: ${{ secrets.ETCD_SSH_KEY }}
          secret-files: ${{ secrets.ETCD_SECRET_FILES }}
        env:
          ETCDPLAN_SUDO_PASSWORD: ${{ secrets.ETCD_SUDO_PASSWORD }}
