# After a merge: plans again, shows the plan, waits for approval, and applies exactly that plan.
name: apply etcd members
on:
  push:
    branches: [main]
    paths: [clusters/prod-eu.yaml]

permissions:
  contents: read

jobs:
  plan:
    runs-on: [self-hosted, etcd]
    outputs:
      steps: ${{ steps.plan.outputs.steps }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: { persist-credentials: false }
      - id: plan
        run: |
          etcdplan plan -f clusters/prod-eu.yaml -o plan.json --format markdown >>"$GITHUB_STEP_SUMMARY"
          echo "steps=$(jq .summary.steps plan.json)" >>"$GITHUB_OUTPUT"
        env: { ETCDPLAN_PASSWORD: "${{ secrets.ETCD_READER_PASSWORD }}" }
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with: { name: plan, path: plan.json }
  apply:
    needs: plan
    if: needs.plan.outputs.steps != '0'
    runs-on: [self-hosted, etcd]
    environment: prod-eu # its reviewers approve
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: { ref: main, fetch-depth: 0, persist-credentials: false }
      - run: git diff --exit-code "$GITHUB_SHA" -- clusters/prod-eu.yaml # stops if main has a newer version
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with: { name: plan }
      - run: etcdplan apply plan.json --yes
        env: { ETCDPLAN_USER: root, ETCDPLAN_PASSWORD: "${{ secrets.ETCD_ROOT_PASSWORD }}" }
