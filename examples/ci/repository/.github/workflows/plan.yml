# Shows in a pull request what its merge would change. It reads what record.yml has stored, and reaches no cluster.
name: etcd plan
on: # without `paths`: a push that reverts a file must update the comment too
  pull_request: { types: [opened, reopened, synchronize, edited] } # `edited` covers a change of the base branch
  merge_group:
permissions: {}
# No `cancel-in-progress`: `edited` starts a second run for the same commit, and a cancelled one can block the merge.
concurrency: etcd-plan-${{ github.ref }}
jobs:
  plan:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    permissions: { contents: read, pull-requests: write }
    steps:
      # A fork's token cannot write the comment. Its check fails, because a skipped one counts as passed.
      - if: github.event.pull_request && github.event.pull_request.head.repo.full_name != github.repository
        run: echo "::error::A fork's request is not planned. Push its commits to a branch of this repository." && exit 1
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: { persist-credentials: false }
      - uses: OWNER/etcdplan@COMMIT
        with:
          command: plan
          files: clusters
