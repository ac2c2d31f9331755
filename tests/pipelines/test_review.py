"""Only what was reviewed is applied."""

import time

import gitea
import proxy
from machine import append, replace, run
from repository import Push
from story import Story, change_ids, printed_ids


class Review(Story):
    def test_a_member_is_replaced_by_hand_after_no_changes(self) -> None:
        cluster = self.cluster(voters=3)
        append(cluster.file, "# A remark.\n")
        request = self.reviewed()
        self.assert_comment(request, "No changes.")
        reviewed = self.repository.comment(request)
        cluster.replace_voter(2, 3)
        cluster.apply_by_hand()
        cluster.replace_voter(3, 2)

        push = self.repository.merge(request)
        self.github.plan(request).passes("Its comment stays as it is")
        self.assertEqual(self.repository.comment(request), reviewed)
        for _ in "the run", "its re-run":
            self.github.apply(push).fails("1 to add, 0 to change, 1 to destroy", "exit-code=4")
        self.assertEqual(cluster.members(), [0, 1, 3])
        failure, plan = self.repository.comment(request).split("###", 1)
        self.assertRegex(failure, "(?s)has changed since the review.*start the manual run")
        self.assertEqual(plan.strip(), reviewed.split("###", 1)[1].strip())

        ids = printed_ids(self.github.manual(files="clusters/prod/eu.yaml").passes())
        self.assertEqual(cluster.members(), [0, 1, 3])
        self.github.manual(files="clusters/prod/eu.yaml", expect=ids).passes()
        self.assertEqual(cluster.members(), [0, 1, 2])
        self.github.apply(push).passes()
        self.assert_comment(request, "Nothing left to do")
        self.assertEqual(change_ids(self.repository.comment(request)), change_ids(reviewed))

    def test_squash_and_rebase(self) -> None:
        cluster = self.cluster()
        for style, edit, members in ("squash", cluster.add_learner, [0, 5]), ("rebase", cluster.remove_learner, [0]):
            edit()
            request = self.repository.open(style)
            append(self.folder / "README.md", "The last commit touches no cluster.\n")
            request = self.repository.update(request)
            self.github.plan(request).passes()
            self.repository.switch_to_main()
            self.repository.push()
            self.github.apply(self.repository.merge(request, style)).passes()
            self.assertEqual(cluster.members(), members)

    def test_the_comment_is_by_another_account(self) -> None:
        cluster = self.cluster()
        cluster.add_learner()
        self.github.account = gitea.OTHER_BOT
        request = self.reviewed()
        self.github.account = gitea.BOT
        self.github.apply(self.repository.merge(request)).fails()
        self.assert_comment(request, "with a comment by `ci-bot` was found", "start the manual run")
        self.assertEqual(cluster.members(), [0])

    def test_the_comment_is_for_an_older_commit(self) -> None:
        cluster = self.cluster()
        cluster.add_learner()
        request = self.repository.update(self.reviewed())
        self.github.apply(self.repository.merge(request)).fails()
        self.assert_comment(request, "no comment of a merged request shows its plan")
        self.assertEqual(cluster.members(), [0])

    def test_the_comment_arrives_just_after_the_merge(self) -> None:
        cluster = self.cluster()
        cluster.add_learner()
        request = self.repository.open("late")
        pushes: list[Push] = []

        def merge() -> None:
            pushes.append(self.repository.merge(request))
            time.sleep(1)  # The forge's times are in whole seconds.

        proxy.before_next_comment.append(merge)
        self.github.plan(request).passes()
        for _ in "the run", "its re-run":
            self.github.apply(pushes[0]).fails("before the merge")
        self.assertEqual(cluster.members(), [0])

    def test_a_direct_push(self) -> None:
        cluster = self.cluster()
        append(cluster.file, "# A remark.\n")
        self.github.apply(self.repository.push()).passes("Nothing left to do")
        cluster.add_learner()
        self.github.apply(self.repository.push()).fails("no comment of a merged request", "start the manual run")
        self.github.apply(self.repository.push()).passes("it differs from its file")
        self.assertEqual(cluster.members(), [0])

    def test_the_merge_touches_a_cluster_that_the_comment_lacks(self) -> None:
        (self.folder / "clusters/prod/us.yaml").unlink()
        europe = self.cluster()
        europe.add_learner()
        append(self.folder / "clusters/prod/common.yaml", "# A remark.\n")
        request = self.reviewed()
        self.repository.switch_to_main()
        america = self.cluster("prod/us")
        america.add_learner()
        self.repository.push()
        own = self.repository.merge(request)
        self.github.apply(own).fails()
        self.assert_comment(request, "`clusters/prod/us.yaml`: no comment of a merged request")
        self.assertEqual([europe.members(), america.members()], [[0, 5], [0]])

    def test_an_old_merge_runs_after_its_revert(self) -> None:
        cluster = self.cluster()
        cluster.add_learner()
        reverted = self.reviewed()
        old = self.repository.merge(reverted)
        cluster.remove_learner()
        newer = self.repository.merge(self.reviewed("revert"))
        self.github.apply(old).fails(f"a run of the newer commit {newer.after}")
        self.github.apply(newer).passes("Nothing left to do")
        self.assert_comment(reverted, " state=finished ")
        self.assertEqual(cluster.members(), [0])

    def test_a_fork_fails(self) -> None:
        self.cluster().add_learner()
        request = self.repository.open("fork")
        self.assertNotIn("etcdplan plan", self.github.plan(request, fork="stranger/clusters").fails("is not planned"))
        self.assertEqual(self.repository.comments(request), [])

    def test_a_merge_queue_takes_only_what_was_shown(self) -> None:
        cluster = self.cluster()
        cluster.add_learner()
        first = self.reviewed()
        self.repository.switch_to_main()
        replace(cluster.file, "extends:", "host: { vars: { rack: a } }\nextends:")
        second = self.reviewed("label")
        self.github.check_in_merge_queue(first).passes()
        self.github.check_in_merge_queue(first, second).fails("pull request 2 did not show", "exit-code=4")

    def test_a_plan_that_does_more_needs_another_approval(self) -> None:
        cluster = self.cluster()
        append(cluster.file, "# A remark.\n")
        request = self.reviewed()
        self.repository.approve(request)
        time.sleep(1)  # The forge's times are in whole seconds.
        cluster.etcdctl("member", "add", "stray", "--learner", f"--peer-urls=http://{cluster.network}.16:2380")
        for _ in "the job", "its re-run":
            self.github.plan(request).fails("approve again")
        _, notice = self.repository.comments(request)
        self.assertIn("now does more", notice)
        self.repository.approve(request)
        self.github.plan(request).passes()

    def test_the_results_of_the_last_release(self) -> None:
        cluster = self.cluster()
        cluster.add_learner()
        request = self.reviewed()
        push = self.repository.merge(request)
        review = self.repository.comment(request)
        files = run("sh", "-c", "echo clusters | git hash-object --stdin")[:12]
        self.github.runs_by_commit[push.after] = 1
        for state, members in ("applied", [0]), ("failed", [0, 5]):
            result = f"<!-- etcdplan:result files={files} state={state} run=1 -->\n> [!NOTE]\n> **The old result**\n"
            self.repository.edit_comment(request, f"{review}\n{result}")
            self.github.apply(push).passes()
            self.assertEqual(cluster.members(), members)
        self.assertNotIn("The old result", self.repository.comment(request))
