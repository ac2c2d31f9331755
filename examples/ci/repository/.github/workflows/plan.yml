# Shows in a pull request what its merge would change in the clusters.
name: etcd plan
on: pull_request # without `paths`: a push that reverts a file must update the comment too
permissions: {}
concurrency:
  group: etcd-plan-${{ github.ref }}
  cancel-in-progress: true
jobs:
  plan:
    # A fork gets no secrets: its topology file could send them anywhere.
    if: github.event.pull_request.head.repo.full_name == github.repository
    runs-on: [self-hosted, etcd]
    permissions: { contents: read, pull-requests: write }
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: { persist-credentials: false }
      - uses: OWNER/etcdplan@COMMIT
        with:
          command: plan
          files: |
            clusters/dev
            clusters/staging
            clusters/prod
        env:
          ETCDPLAN_PASSWORD: ${{ secrets.ETCD_READER_PASSWORD }}
