"""What every story begins with: a copy of the example repository, in which only the clusters are replaced."""

import functools
import os
import re
import shutil
import unittest

import gitea
import proxy
from cluster import PASSWORDS, SECRETS, Cluster
from machine import EXAMPLES, SOURCE, WORK, append, replace, run, wait_until
from repository import Repository, Request
from runners import ACTION, GitHub, GitLab, Job

QUICK_LOGINS = '    ETCD_BCRYPT_COST: "4"\n'


@functools.cache
def start_forge() -> None:
    os.environ.update(ACT_DISABLE_VERSION_CHECK="1", GH_NO_UPDATE_NOTIFIER="1", GH_TELEMETRY="false")
    run("git", "config", "--global", "user.name", "Developer")
    run("git", "config", "--global", "user.email", "developer@example.invalid")
    shutil.copytree(SOURCE / "action", ACTION / "action")
    shutil.copy(SOURCE / "action.yml", ACTION)
    SECRETS.mkdir()
    for user, password in PASSWORDS.items():
        (SECRETS / user).write_text(password)
    gitea.start()
    proxy.start()


class Story(unittest.TestCase):
    def setUp(self) -> None:
        start_forge()
        self.repository = Repository(self.id().split(".test_")[-1])
        self.github = GitHub(self.repository)
        self.gitlab = GitLab(self.repository)
        self.folder = self.repository.folder
        self.workflows = self.folder / ".github/workflows"
        self.shared = self.folder / "clusters/common.yaml"
        shutil.copytree(EXAMPLES / "repository", self.folder, dirs_exist_ok=True)
        shutil.copy(EXAMPLES / "gitlab.yml", self.folder / ".gitlab-ci.yml")
        replace(self.shared, "via: ssh, credentials: host", "user: root, passwordFile: ../.secrets/root")
        replace(self.shared, "driver: { kind: ssh }\n", "")
        append(self.shared, QUICK_LOGINS)
        # These clusters have no hosts to read.
        replace(self.workflows / "drift.yml", "flags: --refresh", 'flags: ""')
        replace(self.folder / ".gitlab-ci.yml", "FLAGS: --refresh", 'FLAGS: ""')
        # The example's own clusters stay, and cannot be reached: they must block no other cluster.

    def new_cluster(self, name: str, voters: int = 1) -> Cluster:
        cluster = Cluster(self.folder / f"clusters/{name}.yaml", name.replace("/", "-"), voters)
        self.addCleanup(cluster.kill)
        return cluster

    def cluster(self, name: str = "prod/eu", voters: int = 1) -> Cluster:
        """Starts a cluster, and pushes its file and all other edits to main."""
        cluster = self.new_cluster(name, voters)
        cluster.start()
        self.repository.push()
        return cluster

    def delete_examples(self) -> None:
        """For the stories that plan every cluster."""
        for name in "dev/eu", "staging/eu", "prod/eu", "prod/us":
            file = self.folder / f"clusters/{name}.yaml"
            file.unlink()
            # The order file lists the directory, so it must stay.
            file.with_name(".gitkeep").touch()

    def give_production_its_own_job(self, earlier: str) -> None:
        workflow = self.workflows / "apply.yml"
        job = workflow.read_text().split("  apply:\n")[1]
        replace(workflow, "files: clusters", f"files: clusters/{earlier}")
        append(workflow, "  prod:\n    needs: apply\n" + job.replace("files: clusters", "files: clusters/prod"))

    def reviewed(self, branch: str = "change") -> Request:
        """Opens a pull request with all edits, and plans it."""
        request = self.repository.open(branch)
        self.github.plan(request).passes()
        return request

    def assert_comment(self, request: Request, *texts: str) -> None:
        for text in texts:
            self.assertIn(text, self.repository.comment(request))


class Hook:
    """A hook `afterStart` that holds up an apply until the story lets it end."""

    def __init__(self, cluster: Cluster) -> None:
        self.caller = WORK / f"{cluster.network}.caller"
        self.code = WORK / f"{cluster.network}.code"
        script = f"echo $PPID >{self.caller}; until [ -s {self.code} ]; do sleep 0.1; done; exit $(cat {self.code})"
        replace(cluster.file, "members:", f"hooks: {{ afterStart: [sh, -c, '{script}'] }}\nmembers:")

    def wait(self, job: Job) -> int:
        """Returns the process id of the etcdplan that has called the hook."""

        def is_called() -> bool:
            assert job.process.poll() is None, job.log.read_text()
            return self.caller.exists() and self.caller.read_text() != ""

        wait_until("the hook runs", is_called)
        return int(self.caller.read_text())

    def end(self, code: int) -> None:
        self.code.write_text(str(code))


def change_ids(comment: str) -> list[str]:
    return re.findall(r" change=([0-9a-f]+) ", comment)


def printed_ids(log: str) -> str:
    """What a manual run has told the user to enter as `expect`."""
    found = re.search(r"start another run.*?    ([0-9a-f]{8,}[0-9a-f ]*)", log, re.DOTALL)
    assert found, log
    return found[1]
