# repos.yaml on the Atlantis server:
#
#   atlantis server --repo-config repos.yaml --checkout-strategy merge
#
# Without the merge strategy, an outdated branch would undo changes that were merged after it was created.
# repository/atlantis.yaml goes into the repository. It lists the topology files and their order.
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
