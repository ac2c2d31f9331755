# .gitlab-ci.yml: shows the plans in the merge request, and applies the same changes after the merge.
# Set the masked variable ETCDPLAN_CI_TOKEN to a project access token with the role Reporter and the scope `api`.
variables:
  ETCDPLAN_CI: /usr/local/share/etcdplan/ci/run # from the release archive, or in the image
  ETCDPLAN_CI_FILES:
    description: Topology files and folders, one on each line, in the order of the rollout
    value: |
      clusters/dev
      clusters/staging
      clusters/prod
  ETCDPLAN_CI_FLAGS: { value: "", description: "Flags, such as --restart all, or --bootstrap" }
  ETCDPLAN_CI_EXPECT: { value: "", description: "The id that the first run has printed. Leave it empty to see the plan" }

default:
  tags: [etcd] # runners that reach the clusters

plan:
  rules:
    # A fork gets no secrets: its topology file could send them anywhere.
    - if: $CI_PIPELINE_SOURCE == "merge_request_event" && $CI_MERGE_REQUEST_SOURCE_PROJECT_ID == $CI_MERGE_REQUEST_PROJECT_ID
  interruptible: true
  script: exec "$ETCDPLAN_CI" plan

apply:
  stage: deploy
  rules:
    - if: $CI_PIPELINE_SOURCE == "push" && $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
      changes: [clusters/**/*] # must cover the files above, and every file that they extend
  environment: etcd
  resource_group: etcd
  script: exec "$ETCDPLAN_CI" apply

drift:
  rules:
    - if: $CI_PIPELINE_SOURCE == "schedule"
  script: exec "$ETCDPLAN_CI" drift

manual:
  stage: deploy
  rules:
    - if: $CI_PIPELINE_SOURCE == "web" && $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
  environment: etcd
  resource_group: etcd
  script: exec "$ETCDPLAN_CI" manual
