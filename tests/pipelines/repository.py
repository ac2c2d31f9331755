"""A private repository in Gitea, and a developer's clone of it."""

import tempfile
from dataclasses import dataclass
from pathlib import Path

import gitea
from machine import WORK, run, wait_until


@dataclass
class Request:
    """A pull request, as it was after one push."""

    number: int
    branch: str
    commit: str


@dataclass
class Push:
    """A move of the branch main."""

    before: str
    after: str


class Repository:
    def __init__(self, name: str) -> None:
        self.name = name
        self.full_name = f"{gitea.OWNER}/{name}"
        self.path = f"repos/{self.full_name}"
        self.url = f"http://{gitea.OWNER}:{gitea.tokens[gitea.OWNER]}@{gitea.ADDRESS}/{self.full_name}.git"
        self.folder = WORK / name
        gitea.api("POST", "user/repos", {"name": name, "default_branch": "main", "private": True, "auto_init": True})
        run("git", "clone", self.url, self.folder)

    def git(self, *arguments: str) -> str:
        return run("git", *arguments, cwd=self.folder)

    def clone(self, commit: str) -> Path:
        folder = Path(tempfile.mkdtemp(dir=WORK))
        run("git", "clone", self.url, folder)
        run("git", "reset", "--hard", commit, cwd=folder)
        return folder

    def switch_to_main(self) -> str:
        self.git("fetch", "origin")
        self.git("checkout", "-B", "main", "origin/main")
        return self.git("rev-parse", "HEAD")

    def push(self) -> Push:
        """Commits all edits to the current branch."""
        self.git("add", "--all")
        self.git("commit", "--allow-empty", "--message=Edit the clusters")
        self.git("push", "origin", "HEAD")
        return Push(*self.git("rev-parse", "HEAD^", "HEAD").split())

    def open(self, branch: str) -> Request:
        """Opens a pull request with all edits."""
        self.git("checkout", "-b", branch)
        commit = self.push().after
        pull = gitea.api("POST", f"{self.path}/pulls", {"base": "main", "head": branch, "title": branch})
        return Request(pull["number"], branch, commit)

    def update(self, request: Request) -> Request:
        commit = self.push().after
        ref = f"refs/pull/{request.number}/head"
        wait_until("Gitea has seen the push", lambda: commit in self.git("ls-remote", "origin", ref))
        return Request(request.number, request.branch, commit)

    def merge(self, request: Request, style: str = "merge") -> Push:
        before = self.switch_to_main()
        path = f"{self.path}/pulls/{request.number}/merge"
        # Gitea answers with 405 while it is still looking for conflicts.
        wait_until("Gitea has merged", lambda: gitea.try_api("POST", path, {"Do": style}).status == 200)
        return Push(before, self.switch_to_main())

    def approve(self, request: Request) -> None:
        gitea.api("POST", f"{self.path}/pulls/{request.number}/reviews", {"event": "APPROVED"}, gitea.OTHER_BOT)

    def comments(self, request: Request, user: str = gitea.BOT) -> list[str]:
        comments = gitea.api("GET", f"{self.path}/issues/{request.number}/comments")
        return [comment["body"] for comment in comments if comment["user"]["login"] == user]

    def comment(self, request: Request) -> str:
        """The workflow's comment, of which there must be exactly one."""
        (comment,) = self.comments(request)
        return comment

    def edit_comment(self, request: Request, body: str) -> None:
        (comment,) = gitea.api("GET", f"{self.path}/issues/{request.number}/comments")
        gitea.api("PATCH", f"{self.path}/issues/comments/{comment['id']}", {"body": body}, gitea.BOT)
