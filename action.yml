name: etcdplan
description: Plans changes of etcd members, and shows the plan as one comment in the pull request
branding:
  icon: list
  color: blue
inputs:
  file:
    description: The topology file
    required: true
runs:
  using: composite
  steps:
    - name: Install etcdplan, unless it is on PATH
      shell: bash
      # Builds the commit that `uses:` names, so the runner needs Rust. A debug build takes much less time.
      run: |
        command -v etcdplan && exit
        export CARGO_TARGET_DIR=$RUNNER_TEMP/etcdplan/target
        cd "$GITHUB_ACTION_PATH"
        PROTOC=$(tests/toolchain)
        PROTOC=$PROTOC cargo install --locked --debug --path . --root "$RUNNER_TEMP/etcdplan"
    - name: Plan
      shell: bash
      run: |
        PATH=$PATH:$RUNNER_TEMP/etcdplan/bin
        etcdplan plan -f "$FILE" --format markdown >"$RUNNER_TEMP/plan.md"
      env:
        FILE: ${{ inputs.file }}
    - name: Comment
      if: ${{ !cancelled() }}
      shell: bash
      run: '"$GITHUB_ACTION_PATH/examples/ci/github/comment" <"$RUNNER_TEMP/plan.md"'
      env:
        GH_TOKEN: ${{ github.token }}
