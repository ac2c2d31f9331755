# After a merge: applies only the changes that were shown in the comments of merged pull requests.
name: etcd apply
on:
  push:
    branches: [main]
    paths: [clusters/**] # must cover `files` below, and every file that they extend
  workflow_dispatch: # resumes a stopped rollout
permissions: {}
concurrency: etcd-apply
jobs:
  apply:
    runs-on: [self-hosted, etcd-apply] # reaches the hosts; restrict it to the main branch
    timeout-minutes: 1440 # a cancel stops the run, so keep this above your longest one
    environment: etcd # holds the secrets; restrict it to the main branch
    permissions: { contents: read, pull-requests: write }
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: { persist-credentials: false }
      - uses: OWNER/etcdplan@COMMIT
        with:
          command: apply
          files: clusters # in the order of clusters/etcdplan-order.txt
          ssh-key: ${{ secrets.ETCD_SSH_KEY }}
          secret-files: ${{ secrets.ETCD_SECRET_FILES }}
        env:
          ETCDPLAN_SUDO_PASSWORD: ${{ secrets.ETCD_SUDO_PASSWORD }}
          ETCDPLAN_CA_PASSWORD: ${{ secrets.ETCD_CA_PASSWORD }}
