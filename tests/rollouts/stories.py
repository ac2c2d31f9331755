"""Fixed stories of rollouts, against the scripts in action/. etcdplan and etcd must be on the PATH."""

import tempfile
import time
import unittest
from datetime import timedelta
from pathlib import Path

from clusters import Fault
from forge import Request
from recordings import dated, without_learners
from sequence import LAYOUTS, Run, Sequence

HELD = "#1 needs a manual decision, because it was reverted in `clusters/staging.yaml`"


class Story(Sequence):
    """A sequence in which nothing happens by chance."""

    def chance(self, probability: float) -> bool:
        return False

    def start(self, run: Run, is_calm: bool = True) -> None:
        super().start(run, is_calm)

    def merged(self, is_direct: bool = False, **values: int) -> Run:
        request = self.forge.open({name: self.clusters[name].file(value) for name, value in values.items()})
        self.record()
        for job in [] if is_direct else self.plan_jobs:
            self.plan(request, job)
        return self.merge(request, is_direct)

    def comments(self, number: int) -> str:
        return "\n".join(comment.body for comment in self.forge.requests[number - 1].comments)


class StoryTest(unittest.TestCase):
    def story(self, layout: str) -> Story:
        story = Story(list(LAYOUTS).index(layout), Path(self.enterContext(tempfile.TemporaryDirectory())))
        for cluster in story.clusters.values():
            self.addCleanup(cluster.kill)
            cluster.start()
        return story


class BareHosts(StoryTest):
    def test_a_merged_request_prepares_the_host_and_replaces_a_member(self) -> None:
        story = self.story("one job")
        staging = story.clusters["staging"]
        story.start(story.merged(staging=1))
        staging.make_new_hosts_bare()

        run = story.merged(staging=2)
        self.assertIn("runs the `prepare` hook for `m2`", story.comments(2))
        self.assertEqual(staging.prepared(), [])
        story.start(run)
        self.assertEqual((staging.prepared(), staging.value()), (["m2"], 2))
        self.assertIn("Applied", story.comments(2))


class Recordings(StoryTest):
    def request(self, story: Story, **values: int) -> Request:
        request = story.forge.open({name: story.clusters[name].file(value) for name, value in values.items()})
        story.plan(request, story.plan_jobs[0])
        return request

    def test_a_check_needs_a_recording_that_is_newer_than_the_last_rollout(self) -> None:
        story = self.story("one job")
        first = self.request(story, staging=1)
        self.assertIn("there is no recording of `clusters/staging.yaml`", story.comments(1))
        self.assertIn('choose "Run workflow" for `record.yml`', story.comments(1))
        story.record_and_plan_again(first, story.plan_jobs[0])
        self.assertRegex(story.comments(1), r"from a recording that was \d+ s old")
        time.sleep(1)  # Recordings are dated in whole seconds.
        story.start(story.merge(first))

        self.request(story, staging=2)
        self.assertIn("before its last rollout ended", story.comments(2))
        self.request(story, prod=2)
        self.assertIn("1 to add", story.comments(3))
        story.store.replace("prod", dated(story.store.history["clusters/prod.yaml"][0], timedelta(hours=25)))
        self.request(story, prod=3)
        self.assertIn("is over a day old", story.comments(4))

    def test_a_cluster_that_is_down_blocks_only_its_own_plans(self) -> None:
        story = self.story("a job for production")
        story.clusters["dev"].kill()
        story.record()
        self.request(story, dev=1)
        self.assertIn("the cluster of `clusters/dev.yaml` was down at", story.comments(1))
        self.assertIn('"name":"dev"', story.store.git("show", "refs/etcdplan/recordings:recordings.jsonl"))
        story.start(story.merge(self.request(story, staging=2, prod=2)))
        self.assertEqual([story.clusters[name].value() for name in ("staging", "prod")], [2, 2])

    def test_a_forged_recording_hides_neither_a_removal_nor_a_pending_change(self) -> None:
        story = self.story("one job")
        story.start(story.merged(dev=1))
        story.merged(staging=2)
        story.record()
        recordings = story.store.read()
        story.store.replace("dev", without_learners(recordings["clusters/dev.yaml"]))
        story.store.replace("staging", None)

        run = story.merge(self.request(story, dev=3))
        self.assertIn("1 to add, 0 to change, 0 to destroy", story.comments(3))
        self.assertIn("#2 is not marked as done, so the next run may apply that change", story.comments(3))
        story.start(run)
        self.assertIn("has changed since the review", story.last_log)
        self.assertEqual(story.clusters["dev"].value(), 1)


class Reverts(StoryTest):
    """A change is reverted in staging only."""

    def assert_held(self, story: Story) -> None:
        self.assertIn(HELD, story.last_log)
        self.assertEqual(story.clusters["prod"].value(), 0)
        self.assertIn("- Reverted: `clusters/staging.yaml`", story.comments(1))
        self.assertNotIn("- Applied", story.comments(1))

    def test_production_waits_for_a_rerun_of_its_own_job(self) -> None:
        story = self.story("named pairs")
        self.assertTrue(story.apply(story.merged(staging=1, prod=1), story.apply_jobs[0], None))
        story.invariants.after_manual_run("staging")
        revert = story.merged(staging=0)
        self.assertNotIn("also applies", story.comments(2))
        story.start(revert)
        self.assert_held(story)

        story.start(revert)
        self.assertEqual(story.clusters["prod"].value(), 1)

    def test_a_direct_push_holds_production_until_it_is_reverted_too(self) -> None:
        story = self.story("a job for production")
        story.merged(staging=1, prod=1)
        story.merged(is_direct=True, staging=0)
        story.start(story.merged(dev=3))
        self.assert_held(story)

        rest = story.merged(prod=0)
        story.start(rest)
        self.assertEqual(rest.green_jobs, 2)

    def test_the_retry_of_a_failed_revert_releases_nothing(self) -> None:
        story = self.story("one job")
        story.clusters["staging"].set_fault(Fault.STEP_FAILS)
        story.start(story.merged(staging=1, prod=1))
        revert = story.merged(staging=0)
        story.clusters["staging"].kill()
        story.start(revert)
        self.assertIn("start the manual run for its file to bring it back, or delete its file", story.last_log)

        story.repair()
        story.start(revert)
        self.assert_held(story)

        story.resume()
        self.assertEqual(story.clusters["prod"].value(), 1)


if __name__ == "__main__":
    unittest.main()
