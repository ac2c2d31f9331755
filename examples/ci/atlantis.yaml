# repos.yaml on the Atlantis server:
#
#   atlantis server --repo-config repos.yaml --checkout-strategy merge
#
# Without that strategy, an old branch would undo what was merged after it began.
# repository/atlantis.yaml is the other half: it names the topology files, and their order.
repos:
  - id: github.com/OWNER/REPOSITORY
    workflow: etcdplan
    apply_requirements: [approved, undiverged]
workflows:
  etcdplan:
    plan:
      steps:
        - run: etcdplan plan --file="$PROJECT_NAME.yaml" -o "$PLANFILE"
    apply:
      steps:
        - run: etcdplan apply "$PLANFILE" --yes
