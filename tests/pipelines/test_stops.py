"""A stopped rollout stays stopped, and only evidence releases the next cluster."""

import os
import shutil
from unittest import mock

from cluster import Cluster
from machine import append, replace
from repository import Request
from runners import ACTION, released_action
from story import Hook, Story


class Stops(Story):
    def two_clusters(self, voters: int = 1) -> tuple[Cluster, Cluster]:
        self.delete_examples()
        return self.cluster("staging/eu", voters), self.cluster()

    def fail_in_staging(self, staging: Cluster, production: Cluster) -> Request:
        """Reviews a change of both clusters, whose hook fails in staging."""
        self.hook = Hook(staging)
        self.hook.end(1)
        staging.replace_voter(2, 3)
        production.add_learner()
        return self.reviewed()

    def repair(self, staging: Cluster) -> None:
        self.hook.end(0)
        staging.apply_by_hand()

    def test_the_last_release_stops_and_this_one_resumes(self) -> None:
        staging, production = self.two_clusters(voters=3)
        self.github.action = released_action()
        path = f"{os.environ['RELEASED']}:{os.environ['PATH']}"
        with mock.patch.dict(os.environ, PATH=path):
            request = self.fail_in_staging(staging, production)
            self.github.apply(self.repository.merge(request)).fails()

        self.github.action = ACTION
        self.repair(staging)
        self.github.apply(self.repository.push()).fails("#1 needs a manual decision", '"Run workflow" for `apply.yml`')
        self.assertEqual(production.members(), [0])
        self.github.resume().passes()
        self.assertEqual(production.members(), [0, 5])
        self.assertNotIn("Stopped", self.repository.comment(request))

    def test_gitlab_resumes_with_an_input(self) -> None:
        staging, production = self.two_clusters(voters=3)
        self.gitlab.apply(self.repository.merge(self.fail_in_staging(staging, production))).fails()
        self.repair(staging)
        self.gitlab.apply(self.repository.push()).fails("!1 needs a manual decision", "with the input `resume`")
        self.assertEqual(production.members(), [0])
        self.gitlab.manual(resume="true").passes()
        self.assertEqual(production.members(), [0, 5])

    def test_a_fix_resumes_the_rollout_in_every_job(self) -> None:
        self.give_production_its_own_job("staging")
        staging, production = self.two_clusters(voters=3)
        self.github.apply(self.repository.merge(self.fail_in_staging(staging, production))).fails()
        replace(staging.file, "'echo ", "'exit; echo ")
        fix = self.reviewed("fix")
        self.assert_comment(fix, "The merge also applies #1.", "this resumes the stopped rollout")
        self.github.apply(self.repository.merge(fix)).passes()
        self.assertEqual(production.members(), [0, 5])

    def test_a_revert_in_staging_resumes_nothing(self) -> None:
        self.give_production_its_own_job("staging")
        staging, production = self.two_clusters(voters=3)
        before = staging.file.read_text()
        self.github.apply(self.repository.merge(self.fail_in_staging(staging, production))).fails()
        staging.file.write_text(f"{before}# Taken out again.\n")
        revert = self.reviewed("revert")
        self.assert_comment(revert, "Held back by #1.")
        self.github.apply(self.repository.merge(revert)).fails("#1 needs a manual decision")
        self.assertEqual([staging.members(), production.members()], [[0, 1, 2], [0]])

    def test_a_misspelt_path_releases_nothing(self) -> None:
        self.give_production_its_own_job("stagin")
        staging, production = self.two_clusters()
        staging.add_learner()
        production.add_learner()
        self.github.apply(self.repository.merge(self.reviewed())).fails("`clusters/stagin` does not exist")
        self.assertEqual(production.members(), [0])
        replace(self.workflows / "apply.yml", "clusters/stagin", "clusters/staging")
        self.repository.push()
        self.github.resume().passes()
        self.assertEqual([staging.members(), production.members()], [[0, 5], [0, 5]])

    def test_a_merge_without_any_job_holds_production_until_staging_is_deleted(self) -> None:
        self.give_production_its_own_job("staging")
        (self.folder / "clusters/etcdplan-order.txt").unlink()
        in_turn = 'files: "clusters/staging\\nclusters/prod"'
        replace(self.workflows / "plan.yml", "files: clusters", in_turn)
        staging, production = self.two_clusters()
        append(self.shared, "# The pipeline works.\n")
        self.github.apply(self.repository.merge(self.reviewed("first"))).passes()
        staging.add_learner()
        production.add_learner()
        self.repository.merge(self.repository.open("unplanned"))
        append(production.file, "# A remark.\n")
        self.github.apply(self.repository.merge(self.reviewed())).fails("**Stopped at** `clusters/staging/eu.yaml`")
        self.assertEqual(production.members(), [0])
        shutil.rmtree(staging.file.parent)
        self.github.apply(self.repository.push()).passes()
        self.assertEqual(production.members(), [0, 5])

    def test_a_bypassed_check_holds_production_until_the_policy_allows_the_outage(self) -> None:
        self.give_production_its_own_job("staging")
        staging, production = self.two_clusters()
        replace(staging.file, "members:", 'host: { env: { ETCD_MAX_WALS: "7" } }\nmembers:')
        production.add_learner()
        request = self.repository.open("setting")
        self.github.plan(request).fails("policy.allowOutage")
        self.github.apply(self.repository.merge(request)).fails("Its plan is refused")
        staging.file = staging.file.rename(staging.file.with_name("west.yaml"))
        self.repository.push()
        self.github.apply(self.repository.push()).fails("**Stopped at** `clusters/staging/west.yaml`")
        self.assertEqual(production.members(), [0])

        before = staging.processes()
        replace(staging.file, "members:", "policy: { allowOutage: true }\nmembers:")
        policy = self.reviewed("policy")
        self.assert_comment(policy, "Stops all writes for a while. The merge also applies #1.")
        self.github.apply(self.repository.merge(policy)).passes()
        self.assertNotEqual(staging.processes(), before)
        self.assertEqual(production.members(), [0, 5])
