"""What a pull request shows."""

import shutil

import gitea
from cluster import as_root
from machine import WORK, append, replace
from story import Story, change_ids


class Comment(Story):
    def test_an_unrelated_request_gets_none(self) -> None:
        self.repository.push()
        append(self.folder / "README.md", "More.\n")
        request = self.reviewed()
        self.github.apply(self.repository.merge(request)).passes()
        self.assertEqual(self.repository.comments(request), [])

    def test_files_are_dropped_from_the_request(self) -> None:
        dev, production = self.cluster("dev/eu"), self.cluster()
        dev.add_learner()
        production.add_learner()
        first = self.reviewed()
        self.assertEqual(len(change_ids(self.repository.comment(first))), 2)
        dev.remove_learner()
        second = self.repository.update(first)
        self.github.plan(second).passes()
        self.github.plan(first).passes("has a newer commit")
        self.assert_comment(second, "prod-eu", second.commit)
        self.assertNotIn("dev-eu", self.repository.comment(second))
        production.remove_learner()
        self.github.plan(self.repository.update(second)).passes()
        self.assert_comment(second, "changes no cluster's file")
        self.assertEqual(change_ids(self.repository.comment(second)), [])

    def test_a_personal_token(self) -> None:
        cluster = self.cluster()
        cluster.add_learner()
        self.github.account = gitea.OWNER
        request = self.repository.update(self.reviewed())
        self.github.plan(request).passes()
        self.github.apply(self.repository.merge(request)).passes()
        self.assertEqual(len(self.repository.comments(request, gitea.OWNER)), 1)
        self.assertEqual(cluster.members(), [0, 5])

    def test_a_refusal_and_a_typo(self) -> None:
        cluster = self.cluster()
        # The only voter cannot restart without an outage.
        append(cluster.file, "host: { env: { ETCD_LOG_LEVEL: warn } }\n")
        request = self.repository.open("outage")
        self.github.plan(request).fails("exit-code=3")
        self.assert_comment(request, "Refused")
        self.assertNotRegex(self.repository.comment(request), "No changes|nothing was changed| change=")
        replace(cluster.file, "members:", "membres:")
        request = self.repository.update(request)
        self.github.plan(request).fails("exit-code=1")
        self.github.apply(self.repository.merge(request)).fails()
        self.assert_comment(request, "membres", "**Stopped at**")

    def test_a_copied_file(self) -> None:
        cluster = self.cluster()
        copy = cluster.file.with_name("ap.yaml")
        shutil.copy(cluster.file, copy)
        replace(copy, "prod-eu", "prod-ap")
        append(copy, cluster.entry(5, "learner"))
        request = self.repository.open("copy")
        self.github.plan(request).fails()
        self.assert_comment(request, "clusters/prod/eu.yaml", "clusters/prod/ap.yaml")
        self.github.apply(self.repository.merge(request)).fails()
        self.assertEqual(cluster.members(), [0])

    def test_a_file_is_copied_after_the_review(self) -> None:
        cluster = self.cluster()
        cluster.add_learner()
        request = self.reviewed()
        self.repository.switch_to_main()
        shutil.copy(cluster.file, cluster.file.with_name("ap.yaml"))
        self.repository.push()
        self.github.apply(self.repository.merge(request)).fails("clusters/prod/ap.yaml")
        self.assertEqual(cluster.members(), [0])

    def test_a_deleted_file(self) -> None:
        cluster = self.cluster()
        cluster.file.unlink()
        request = self.reviewed()
        self.assert_comment(request, "**Deleted:** `clusters/prod/eu.yaml`", "keeps running")
        self.github.apply(self.repository.merge(request)).passes()
        self.assertEqual(cluster.members(), [0])

    def test_a_renamed_file(self) -> None:
        cluster = self.cluster()
        replace(cluster.file, "prod-eu", "prod-west")
        cluster.file.rename(cluster.file.with_name("west.yaml"))
        self.assertNotIn("Deleted", self.repository.comment(self.reviewed()))

    def test_names_stay_text(self) -> None:
        cluster = self.cluster()
        command = "$(cd;touch${IFS}ran)"
        cluster.add_learner()
        replace(cluster.file, "infra5", f'"{command}"')
        name = f"-a {command} `b` 'c\" ü %41 \\n * ] --> @platform\n::set-output name=leak::1 ##[error]leak.yaml"
        cluster.file = cluster.file.rename(cluster.file.with_name(name))
        request = self.repository.open(f"{command}\"'")
        log = self.github.plan(request).passes()
        log += self.github.apply(self.repository.merge(request)).passes()
        self.assertEqual(cluster.members(), [0, 5])
        log += self.github.manual(files=command, flags=command, expect=command).fails()
        self.assertFalse((WORK / "ran").exists())
        self.assertNotIn("leak=1", log)

    def test_subfolders_and_equal_names(self) -> None:
        self.delete_examples()
        self.cluster("dev/ap")
        self.cluster("prod/ap")
        skipped = as_root("etcdplan", "plan", "-f", "clusters", cwd=self.folder)
        self.assertIn("--recursive", skipped.stderr)
        for count, files in enumerate([["clusters/dev/ap.yaml"], ["clusters", "--recursive"]], start=1):
            plans = self.folder / f"plans{count}"
            plans.mkdir()
            saved = as_root("etcdplan", "plan", "-o", plans, "-f", *files, cwd=self.folder)
            self.assertEqual(len(list(plans.rglob("*.json"))), count, saved.stderr)
