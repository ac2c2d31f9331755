"""GitLab's example keeps the same promise."""

from machine import append
from story import Story, printed_ids


class Pipeline(Story):
    def test_the_merged_result_is_planned_and_applied(self) -> None:
        self.delete_examples()
        cluster = self.cluster(voters=3)
        cluster.add_learner()
        request = self.repository.open("old-branch")
        self.repository.switch_to_main()
        cluster.replace_voter(1, 3)
        cluster.apply_by_hand()
        self.repository.push()
        self.gitlab.plan(request).fails("with the input `record`")
        self.gitlab.manual(record="true").passes("Recorded 1 cluster.")
        for _ in "the job", "its retry":
            self.gitlab.plan(request).passes("1 to add, 0 to change, 0 to destroy")
        self.gitlab.apply(self.repository.merge(request)).passes("Recorded 1 cluster.")
        self.assert_comment(request, request.commit, "Applied: `clusters/prod/eu.yaml`")
        self.assertEqual(cluster.members(), [0, 2, 3, 5])

    def test_another_change_needs_the_manual_run(self) -> None:
        self.delete_examples()
        cluster = self.cluster()
        self.cluster("prod/us")
        append(cluster.file, "# A remark.\n")
        request = self.repository.open("remark")
        self.gitlab.record().passes("Recorded 2 clusters.")
        self.gitlab.plan(request).passes("No changes.")
        cluster.add_learner()
        cluster.apply_by_hand()
        cluster.remove_learner()
        push = self.repository.merge(request, "fast-forward-only")
        self.gitlab.plan(request).passes("Its comment stays as it is")
        self.gitlab.apply(push).fails("Recorded 2 clusters.")
        self.assert_comment(request, "has changed since the review")
        self.assertEqual(cluster.members(), [0, 5])

        self.gitlab.drift().fails("differs from its file")
        self.gitlab.manual(expect=printed_ids(self.gitlab.manual().passes())).passes()
        self.assertEqual(cluster.members(), [0])
        self.gitlab.drift().passes()
