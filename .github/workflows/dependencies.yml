name: dependencies
on:
  pull_request:
    paths: [Cargo.lock, .cargo/deny.toml]
  # A new advisory needs no change of ours.
  schedule:
    - cron: "47 0 * * *"
  workflow_dispatch:

permissions:
  contents: read
concurrency:
  group: dependencies-${{ github.ref }}
  cancel-in-progress: true

jobs:
  advisories-and-licences:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: rustup default 1.100
      - run: cargo install --locked cargo-deny@0.22.3
      - run: cargo deny --locked check
