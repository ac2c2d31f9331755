# .gitlab-ci.yml: shows the plan in the merge request. After the merge, a job that is started by hand applies it.
default:
  tags: [etcd] # runners with etcdplan that reach the cluster

plan:
  stage: test
  rules:
    - if: $CI_PIPELINE_SOURCE == "merge_request_event"
      changes: [clusters/prod-eu.yaml]
    - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
      changes: [clusters/prod-eu.yaml]
  script:
    - etcdplan plan -f clusters/prod-eu.yaml -o plan.json --format html >plan.html
    - etcdplan show plan.json
    - etcdplan show plan.json --format gitlab >counts.json
  artifacts:
    when: always # the page also says why there is no plan
    access: developer
    expose_as: Plan of prod-eu
    paths: [plan.html, plan.json]
    reports:
      terraform: counts.json

apply:
  stage: deploy
  rules:
    - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
      changes: [clusters/prod-eu.yaml]
      when: manual
  environment: prod-eu # protect it: its deployers approve
  resource_group: prod-eu
  interruptible: false
  script:
    - git fetch origin "$CI_DEFAULT_BRANCH"
    - git diff --exit-code FETCH_HEAD -- clusters/prod-eu.yaml # stops if there is a newer version
    - etcdplan apply plan.json --yes
