"""What happens after a merge: the order, failures, the queue, and a cancel."""

import os
import signal
from pathlib import Path

import picture
from machine import append, replace, run, wait_until
from story import QUICK_LOGINS, Hook, Story


class Merges(Story):
    def test_the_picture_of_a_replacement(self) -> None:
        replace(self.shared, QUICK_LOGINS, "")
        self.delete_examples()
        staging, production = self.cluster("staging/eu", voters=3), self.cluster(voters=3)
        staging.replace_voter(2, 3)
        production.replace_voter(2, 3)
        request = self.reviewed()
        self.assert_comment(request, f"Planned for commit {request.commit} in [run ", "/actions/runs/")
        push = self.repository.merge(request)
        self.github.apply(push).passes("changes=true", 'applied=["clusters/staging/eu.yaml","clusters/prod/eu.yaml"]')
        self.assertEqual(production.members(), [0, 1, 3])
        self.github.apply(push).passes("applied=[]")
        self.assert_comment(request, "Applied: `clusters/staging/eu.yaml`, `clusters/prod/eu.yaml`")
        if os.environ["PICTURE"]:
            picture.draw(self.repository, request, os.environ["PICTURE"])

    def test_a_shared_setting_changes(self) -> None:
        self.delete_examples()
        self.cluster("dev/eu")
        self.cluster("staging/eu")
        cluster = self.cluster(voters=3)
        replace(self.folder / "clusters/prod/common.yaml", "8589934592", "4294967296")
        request = self.reviewed()
        self.assert_comment(request, "4294967296")
        self.assertNotIn("staging", self.repository.comment(request))
        push = self.repository.merge(request)
        self.github.drift().fails("differs from its file", "exit-code=2")
        self.github.apply(push).passes()
        for number in range(3):
            metrics = run("curl", f"http://{cluster.network}.1{number}:2379/metrics")
            self.assertIn("etcd_server_quota_backend_bytes 4.294967296e+09", metrics)
        self.github.drift().passes("changes=false")

    def test_a_failure_in_staging_spares_production(self) -> None:
        dev, staging, production = self.cluster("dev/eu"), self.cluster("staging/eu", voters=3), self.cluster()
        hook = Hook(staging)
        dev.add_learner()
        staging.replace_voter(2, 3)
        production.add_learner()
        request = self.reviewed()
        push = self.repository.merge(request)
        hook.end(1)
        self.github.apply(push).fails()
        self.assert_comment(request, "Applied: `clusters/dev/", "at** `clusters/staging/", "started: `clusters/prod/")
        self.assert_comment(request, "Remaining steps: ", "`remove infra2`")
        self.assertEqual([dev.members(), production.members()], [[0, 5], [0]])

        hook.end(0)
        self.github.apply(push).passes()
        self.assertEqual([staging.members(), production.members()], [[0, 1, 3], [0, 5]])
        self.assertNotIn("Stopped at", self.repository.comment(request))

    def test_only_a_member_that_was_up_stops_the_rollout(self) -> None:
        staging, production = self.cluster("staging/eu", voters=3), self.cluster()
        staging.add_learner()
        staging.apply_by_hand()
        staging.kill_member(5)
        self.repository.push()
        append(staging.file, "# A remark.\n")
        production.add_learner()
        request = self.reviewed()
        push = self.repository.merge(request)
        self.github.apply(push).passes()
        self.assertEqual(production.members(), [0, 5])

        staging.remove_learner()
        production.remove_learner()
        request = self.reviewed("second")
        push = self.repository.merge(request)
        staging.apply_by_hand()
        staging.kill_member(2)
        self.github.apply(push).fails("exit-code=3")
        self.assert_comment(request, "not down before its last change: infra2")
        self.assertEqual(production.members(), [0, 5])

    def test_what_is_over_holds_nothing_back(self) -> None:
        staging, production = self.cluster("staging/eu"), self.cluster()
        staging.add_learner()
        first = self.reviewed()
        self.repository.merge(first)
        staging.apply_by_hand()
        self.repository.switch_to_main()
        self.github.apply(self.repository.push()).passes()
        self.assert_comment(first, "Nothing left to do")

        staging.kill_member(5)
        staging.remove_learner()
        self.repository.merge(self.reviewed("called-off"))
        staging.add_learner()
        self.github.apply(self.repository.merge(self.reviewed("revert"))).passes()

        staging.kill()
        production.add_learner()
        self.github.apply(self.repository.merge(self.reviewed("unrelated"))).passes()
        self.assertEqual(production.members(), [0, 5])

    def test_a_renamed_file_does_not_drop_out_of_the_rollout(self) -> None:
        staging, production = self.cluster("staging/eu"), self.cluster()
        staging.add_learner()
        production.add_learner()
        push = self.repository.merge(self.reviewed())
        append(staging.file, "# It has moved.\n")
        staging.file.rename(staging.file.with_name("west.yaml"))
        renamed = self.repository.push()
        self.github.apply(push).fails(f"a run of the newer commit {renamed.after}")
        for push in renamed, self.repository.push():
            self.github.apply(push).fails("`clusters/staging/west.yaml`: no comment of a merged request")
        self.assertEqual(production.members(), [0])

    def test_an_old_run_leaves_a_reverted_cluster_to_the_newer_one(self) -> None:
        staging, production = self.cluster("staging/eu"), self.cluster()
        staging.add_learner()
        production.add_learner()
        push = self.repository.merge(self.reviewed())
        staging.remove_learner()
        revert = self.reviewed("revert")
        self.assert_comment(revert, "`clusters/prod/eu.yaml`: it still waits for the change of #1")
        newer = self.repository.merge(revert)
        self.github.apply(push).fails("a newer commit has changed it", "exit-code=4")
        self.github.apply(newer).fails("it was reverted in `clusters/staging/eu.yaml`")
        self.assertEqual([staging.members(), production.members()], [[0], [0]])
        self.github.resume().passes()
        self.assertEqual([staging.members(), production.members()], [[0], [0, 5]])

    def test_a_second_merge_during_an_apply(self) -> None:
        cluster = self.cluster(voters=3)
        hook = Hook(cluster)
        cluster.replace_voter(2, 3)
        job = self.github.apply(self.repository.merge(self.reviewed()))
        hook.wait(job)
        cluster.add_learner()
        request = self.repository.open("second")
        self.github.plan(request).passes()
        push = self.repository.merge(request)
        hook.end(0)
        job.passes()

        # The second run has waited in its concurrency group. Its comment shows more than is left.
        self.assert_comment(request, "includes the change of #1")
        self.github.apply(push).passes("1 to add, 0 to change, 0 to destroy")
        self.assertEqual(cluster.members(), [0, 1, 3, 5])

    def test_the_queue_drops_a_run(self) -> None:
        dev, production = self.cluster("dev/eu"), self.cluster()
        dev.add_learner()
        dropped = self.reviewed("dropped")
        self.repository.merge(dropped, "squash")
        production.add_learner()
        push = self.repository.merge(self.reviewed())
        self.github.apply(push).passes('applied=["clusters/dev/eu.yaml","clusters/prod/eu.yaml"]')
        self.assertEqual([dev.members(), production.members()], [[0, 5], [0, 5]])
        self.assert_comment(dropped, "Applied: `clusters/dev/eu.yaml`")

    def test_a_waiting_change_holds_a_later_merge_back(self) -> None:
        dev, production = self.cluster("dev/eu"), self.cluster()
        dev.add_learner()
        dropped = self.reviewed("dropped")
        self.repository.merge(dropped)
        push = self.repository.push()
        # A learner that nobody has reviewed stops the rollout.
        dev.etcdctl("member", "add", "stray", "--learner", f"--peer-urls=http://{dev.network}.16:2380")
        self.github.apply(push).fails("has changed since the review")
        production.add_learner()
        later = self.reviewed()
        self.assert_comment(later, "the rollout of #1 has not got past this cluster")
        push = self.repository.merge(later)
        self.github.apply(push).fails("Not started: `clusters/prod/eu.yaml`")
        (stray,) = (it for it in dev.etcdctl("member", "list").splitlines() if "unstarted" in it)
        dev.etcdctl("member", "remove", stray.split(",")[0])
        self.github.apply(push).passes()
        self.assert_comment(dropped, "Applied: `clusters/dev/eu.yaml`")
        self.assertEqual(dev.members(), [0, 5])

    def test_each_environment_has_its_own_job(self) -> None:
        self.give_production_its_own_job("dev")
        dev, production = self.cluster("dev/eu"), self.cluster()
        dev.add_learner()
        production.add_learner()
        request = self.reviewed()
        self.github.apply(self.repository.merge(request)).passes("not among the files of this job: `clusters/prod/")
        self.assert_comment(request, "Applied: `clusters/dev/eu.yaml`", "Applied: `clusters/prod/eu.yaml`")
        self.assertNotIn("not done", self.repository.comment(request))
        self.assertEqual([dev.members(), production.members()], [[0, 5], [0, 5]])

    def test_a_cancel(self) -> None:
        staging, production = self.cluster("staging/eu", voters=3), self.cluster()
        hook = Hook(staging)
        staging.replace_voter(2, 3)
        production.add_learner()
        request = self.reviewed()
        push = self.repository.merge(request)
        job = self.github.apply(push)
        step = hook.wait(job)
        self.assert_comment(request, "Being applied")

        # As GitHub's runner does, signal only the process that the runner has started.
        while parent(step) != job.process.pid:
            step = parent(step)
        os.kill(step, signal.SIGINT)
        wait_until("etcdplan has the signal", lambda: "Stopping after this step" in job.log.read_text())
        os.kill(step, signal.SIGTERM)
        job.fails("Stopping now", "exit-code=5")
        self.assert_comment(request, "The rollout was cancelled", "Not started: `clusters/prod/eu.yaml`")
        self.assertEqual(staging.etcdctl("get", "--prefix", "etcdplan/lock"), "")
        self.assertEqual([staging.members(), production.members()], [[0, 1, 2, 3], [0]])

        hook.end(0)
        self.github.apply(push).passes()
        self.assertEqual([staging.members(), production.members()], [[0, 1, 3], [0, 5]])


def parent(process: int) -> int:
    return int(Path(f"/proc/{process}/status").read_text().split("PPid:")[1].split()[0])
