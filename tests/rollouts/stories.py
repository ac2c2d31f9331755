"""Fixed stories of rollouts, against the scripts in action/. etcdplan and etcd must be on the PATH."""

import tempfile
import unittest
from pathlib import Path

from clusters import Fault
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
