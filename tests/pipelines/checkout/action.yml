name: checkout
description: Stands in for actions/checkout. Like that action, it fetches one commit without its history
inputs:
  persist-credentials:
    description: Ignored. No credentials are stored
runs:
  using: composite
  steps:
    - shell: bash
      run: |
        git init --quiet
        git remote add origin "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
        git -c "http.extraheader=Authorization: token $TOKEN" fetch --quiet --depth 1 origin "$GITHUB_SHA"
        git checkout --quiet FETCH_HEAD
      env:
        TOKEN: ${{ github.token }}
