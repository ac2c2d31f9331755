"""The plan job has no credentials, and reaches no cluster."""

import re
import time
from pathlib import Path

from cluster import SECRETS, Cluster
from machine import WORK, append, attempt, replace, run
from runners import in_isolation
from story import Story, printed_ids

NEW_CERTIFICATE = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"]


class Recordings(Story):
    def adopt_cluster_with_own_ca(self, name: str) -> tuple[Cluster, list[str]]:
        """Returns the cluster, and the command that lists its members. Its client certificate can write any key."""
        cluster, short = self.new_cluster(name, voters=3), name.split("/")[0]
        pki = issue_certificates(SECRETS / short, [f"{cluster.network}.1{number}" for number in range(4)])
        ca, certificate, key = (pki / file for file in ("ca.crt", "own.crt", "own.key"))
        tls = f"ETCD_TRUSTED_CA_FILE: {ca}, ETCD_CERT_FILE: {certificate}, ETCD_KEY_FILE: {key}"
        driver = f"driver: {{ kind: process, process: {{ etcd: etcd, root: {cluster.data} }} }}\n"
        host = f"host: {{ env: {{ {tls}, ETCD_CLIENT_CERT_AUTH: 'true' }} }}\n"
        members = "".join(map(cluster.entry, range(3))).replace('clientURLs: ["http:', 'clientURLs: ["https:')
        first = WORK / f"{short}.yaml"
        first.write_text(f"apiVersion: etcdplan/v2\ncluster: {{ name: {short} }}\n{driver}{host}members:\n{members}")
        access = [f"--cacert={ca}", f"--cert={certificate}", f"--key={key}"]
        run("etcdplan", "apply", "--yes", "--bootstrap", "--file", first, *access)

        access.append(f"--endpoints=https://{cluster.network}.10:2379")
        adopted = re.sub(f'(?<=File: )("?){SECRETS}', r"\1../../.secrets", run("etcdplan", "adopt", *access))
        self.assertIn("../../.secrets", adopted)
        cluster.file.write_text(f"{adopted}\n{driver}")
        return cluster, ["etcdctl", *access, "member", "list"]

    def test_two_clusters_with_their_own_cas_go_from_adoption_to_a_replacement(self) -> None:
        self.delete_examples()
        self.repository.push()
        clusters = [self.adopt_cluster_with_own_ca(name) for name in ("staging/eu", "prod/eu")]
        adoption = self.repository.open("adopt")
        self.github.plan(adoption, records=False).passes()
        self.assert_comment(adoption, "**New:** `clusters/staging/eu.yaml`, `clusters/prod/eu.yaml`")
        self.github.apply(self.repository.merge(adoption)).passes("Nothing left to do")
        self.github.record().passes("Recorded 2 clusters.")
        self.assertNotIn("PRIVATE KEY", self.stored())

        for cluster, list_members in clusters:
            self.assertNotEqual(attempt(*in_isolation(list_members)).returncode, 0)
            replace(cluster.file, "infra2", "infra3")
            replace(cluster.file, f"{cluster.network}.12", f"{cluster.network}.13")
        request = self.repository.open("replace")
        self.github.plan(request, records=False).passes()
        self.assert_comment(request, "from recordings that were up to ")
        self.github.apply(self.repository.merge(request)).passes()
        for _, list_members in clusters:
            names = sorted(line.split(", ")[2] for line in run(*list_members).splitlines())
            self.assertEqual(names, ["infra0", "infra1", "infra3"])

    def test_a_voter_dies_between_the_recording_and_the_merge(self) -> None:
        cluster = self.cluster(voters=3)
        cluster.add_learner()
        request = self.reviewed()
        cluster.kill_member(2)
        self.github.apply(self.repository.merge(request)).fails("start the manual run")
        self.assertEqual(cluster.members(), [0, 1, 2])

        file = "clusters/prod/eu.yaml"
        ids = printed_ids(self.github.manual(files=file, flags="--restart infra2").passes())
        self.github.manual(files=file, flags="--restart infra2", expect=ids).passes()
        self.github.resume().passes()
        self.assertEqual(cluster.members(), [0, 1, 2, 5])

    def test_a_file_that_is_invalid_on_main_can_be_repaired(self) -> None:
        cluster = self.cluster()
        self.github.record().fails("Recorded 1 cluster.", "`clusters/prod/us.yaml`")
        replace(cluster.file, "members:", "membres:")
        (self.folder / "clusters/prod/us.yaml").unlink()
        self.repository.push()
        replace(cluster.file, "membres:", "members:")
        self.assert_comment(self.reviewed(), "No changes.")
        self.assertNotIn("prod/us.yaml", self.stored())

    def test_what_the_merge_could_not_do_fails_the_check(self) -> None:
        cluster = self.cluster()
        append(cluster.file, "policy: { backupDir: backups }\n")
        self.github.plan(self.repository.open("backups")).fails("is in the runner's checkout")

        self.repository.switch_to_main()
        cluster.kill()
        cluster.file.rename(cluster.file.with_name("west.yaml"))
        self.github.plan(self.repository.open("rename")).fails("was down")

    def test_an_approval_without_a_plan_does_not_count(self) -> None:
        self.cluster().add_learner()
        request = self.repository.open("early")
        self.github.plan(request, records=False).fails("E0134")
        self.repository.approve(request)
        time.sleep(1)  # The forge's times are in whole seconds.
        self.github.plan(request).fails("approve again")
        self.assertIn("There is now a plan", self.repository.comments(request)[1])

    def test_a_team_can_plan_from_the_cluster(self) -> None:
        inputs = "command: plan\n          plan-from: cluster\n          secret-files: ${{ secrets.ETCD_SECRET_FILES }}"
        replace(self.workflows / "plan.yml", "command: plan", inputs)
        self.github.is_plan_isolated = False
        cluster = self.cluster()
        cluster.add_learner()
        request = self.repository.open("live")
        self.github.plan(request, records=False).passes()
        self.assertNotIn("recording", self.repository.comment(request))
        self.github.apply(self.repository.merge(request)).passes()
        self.assertEqual(cluster.members(), [0, 5])

    def stored(self) -> str:
        self.repository.git("fetch", "origin", "refs/etcdplan/recordings")
        return self.repository.git("show", "FETCH_HEAD:recordings.jsonl")


def issue_certificates(folder: Path, addresses: list[str]) -> Path:
    """Makes a CA, and one certificate for both the members and their client."""
    folder.mkdir()
    run(*NEW_CERTIFICATE, "-subj", f"/CN={folder.name}", "-keyout", "ca.key", "-out", "ca.crt", cwd=folder)
    names = "subjectAltName=" + ",".join(f"IP:{address}" for address in addresses)
    extensions = ["-addext", names, "-addext", "basicConstraints=CA:FALSE"]
    signed = ["-subj", "/CN=etcd", "-CA", "ca.crt", "-CAkey", "ca.key", *extensions]
    run(*NEW_CERTIFICATE, *signed, "-keyout", "own.key", "-out", "own.crt", cwd=folder)
    return folder
