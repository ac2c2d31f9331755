# Shows in a pull request what its merge would change in the cluster.
name: plan etcd members
# Without `paths`: a push that reverts the file must replace the comment too.
on: pull_request

permissions: {}
concurrency:
  group: plan-prod-eu-${{ github.ref }}
  cancel-in-progress: true

jobs:
  plan:
    # A fork gets no secrets: its topology file could send them anywhere.
    if: github.event.pull_request.head.repo.full_name == github.repository
    runs-on: [self-hosted, etcd]
    permissions:
      contents: read
      pull-requests: write # for the comment
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Plan
        run: etcdplan plan -f clusters/prod-eu.yaml --format markdown >plan.md
        env:
          ETCDPLAN_PASSWORD: ${{ secrets.ETCD_READER_PASSWORD }}
      - name: Comment
        if: ${{ !cancelled() }}
        run: .github/comment <plan.md
        env:
          GH_TOKEN: ${{ github.token }}
