"""The nightly job, the manual run, and the other inputs of the action."""

import hashlib
import json
import re

from cluster import as_root
from machine import SOURCE, WORK, replace, run
from story import Story, printed_ids


class OtherJobs(Story):
    def test_an_unfinished_apply_fails_the_nightly_job(self) -> None:
        self.delete_examples()
        cluster = self.cluster(voters=3)
        self.repository.push()
        self.github.drift().passes()
        cluster.apply_by_hand("--restart=all", "--until=1")
        self.github.drift().fails("An apply has not finished", "exit-code=2")
        cluster.etcdctl("user", "revoke-role", "reader", "reader")
        replace(self.shared, "root", "reader")
        self.repository.push()
        self.github.drift().fails("E0448", "grant-permission")
        cluster.kill()
        self.github.drift().fails("is not healthy")

    def test_a_new_cluster(self) -> None:
        self.repository.push()
        cluster = self.new_cluster("prod/ap")
        request = self.repository.open("new")
        self.github.plan(request).passes()
        self.assert_comment(request, "**New:** `clusters/prod/ap.yaml`", "the manual run")
        self.github.apply(self.repository.merge(request)).fails("start the manual run")
        inputs = {"files": "clusters/prod/ap.yaml", "flags": "--bootstrap"}
        ids = printed_ids(self.github.manual(**inputs).passes())
        self.assertEqual(cluster.processes(), set())
        self.github.manual(**inputs, expect=ids).passes()
        self.assertEqual(cluster.members(), [0])

    def test_a_restart(self) -> None:
        cluster = self.cluster(voters=3)
        before = cluster.processes()
        file = "clusters/prod/eu.yaml"
        ids = printed_ids(self.github.manual(files=file, flags="--restart infra1").passes())
        self.github.manual(files=file, flags="--restart all", expect=ids).fails("exit-code=4")
        self.assertEqual(cluster.processes(), before)
        self.github.manual(files=file, flags="--restart infra1", expect=ids).passes()
        self.assertEqual(len(cluster.processes() - before), 1)

    def test_a_destroy_with_the_flags_of_the_manual(self) -> None:
        cluster = self.cluster()
        status = as_root("etcdplan", "status", "--format=json", "--file", cluster.file)
        replace(cluster.file, "name: prod-eu", f'name: prod-eu, id: "{json.loads(status.stdout)["clusterID"]}"')
        self.repository.push()
        (row,) = (line for line in (SOURCE / "docs/tasks/ci.md").read_text().splitlines() if "`--destroy" in line)
        flags, apply_flags = re.findall("`(--.*?)`", row.replace("NAME", "prod-eu"))
        inputs = {"files": "clusters/prod/eu.yaml", "flags": flags, "apply-flags": apply_flags}
        ids = printed_ids(self.github.manual(**inputs).passes())
        self.github.manual(**inputs, expect=ids).passes("Applied: ")
        self.assertNotEqual(as_root("etcdplan", "status", "--file", cluster.file).returncode, 0)

    def test_an_archive_is_installed_by_its_digest(self) -> None:
        program, archive = WORK / "release/bin/etcdplan", WORK / "release.tar.gz"
        program.parent.mkdir(parents=True)
        program.write_text(f'#!/bin/sh\necho "from the archive: $1"\nexec {WORK}/bin/etcdplan "$@"\n')
        program.chmod(0o755)
        run("tar", "-czf", archive, "-C", "release", "bin/etcdplan")
        digest = hashlib.sha256(archive.read_bytes()).hexdigest()
        inputs = f"command: drift\n          archive: {archive.as_uri()}\n          sha256: {digest}"
        replace(self.workflows / "drift.yml", "command: drift", inputs)
        self.delete_examples()
        self.cluster()
        self.github.drift().passes("from the archive: plan")
        archive.write_bytes(archive.read_bytes() + b"\0")
        self.assertNotIn("from the archive", self.github.drift().fails("Nothing was installed"))
