"""A stand-in for GitHub and GitLab: a real git repository, and requests and comments in memory."""

import json
import subprocess
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path

from clusters import file_of

# The text of each cluster's file.
Files = dict[str, str]
# For each cluster that a comment has shown for the last commit: its value then, and that of its file.
Shown = dict[str, tuple[int, int]]


@dataclass
class Comment:
    id: int
    body: str
    created_at: str
    updated_at: str


@dataclass
class Merge:
    commit: str
    before: str
    time: str
    touched: list[str]
    files: Files
    shown: Shown
    position: int


@dataclass
class Request:
    number: int
    edits: Files
    commit: str
    comments: list[Comment] = field(default_factory=list)
    shown: Shown = field(default_factory=dict)
    merge: Merge | None = None


class Forge:
    def __init__(self, folder: Path, files: Files) -> None:
        self.folder = folder
        self.seconds = 1_800_000_000
        self.requests: list[Request] = []
        self.merges: list[Merge] = []
        self.files = files
        subprocess.run(["git", "init", "--quiet", "--bare", "--template=", folder], check=True)
        self.main = self.commit("main", self.files, [])

    def now(self) -> str:
        self.seconds += 1
        return datetime.fromtimestamp(self.seconds, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")

    def commit(self, branch: str, files: Files, parents: list[str]) -> str:
        self.now()
        lines = [
            f"commit refs/heads/{branch}",
            "mark :1",
            f"committer a <a@example.invalid> {self.seconds} +0000",
            "data 0",
        ]
        lines += [f"{kind} {parent}" for kind, parent in zip(["from", "merge"], parents, strict=False)]
        lines += [f"M 644 inline {file_of(name)}\ndata {len(text)}\n{text}" for name, text in files.items()]
        order = "".join(f"{name}.yaml\n" for name in self.files)
        lines.append(f"M 644 inline clusters/etcdplan-order.txt\ndata {len(order)}\n{order}")
        script = "\n".join([*lines, "", "get-mark :1", ""])
        command = ["git", "fast-import", "--quiet", "--force"]
        return subprocess.run(
            command, cwd=self.folder, input=script, text=True, capture_output=True, check=True
        ).stdout.strip()

    def open(self, edits: Files) -> Request:
        number = len(self.requests) + 1
        self.requests.append(Request(number, edits, self.commit(f"request-{number}", edits, [self.main])))
        return self.requests[-1]

    def push(self, request: Request) -> None:
        request.commit = self.commit(f"request-{request.number}", {}, [request.commit])
        request.shown.clear()

    def trial_merge(self, request: Request) -> str:
        return self.commit(f"trial-{request.number}", request.edits, [self.main, request.commit])

    def merge(self, request: Request, squashes: bool, is_direct: bool) -> Merge:
        before, touched = (
            self.main,
            [name for name in self.files if request.edits.get(name, self.files[name]) != self.files[name]],
        )
        self.main = self.commit("main", request.edits, [before] if squashes else [before, request.commit])
        self.files |= request.edits
        merge = Merge(self.main, before, self.now(), touched, dict(self.files), request.shown, len(self.merges) + 1)
        self.merges.append(merge)
        request.merge = None if is_direct else merge
        return merge

    def last_touch(self, name: str) -> Merge:
        return [merge for merge in self.merges if name in merge.touched][-1]

    def answer(self, method: str, path: str, body: str) -> object:
        """Answers a call of either API."""
        path, _, query = path.partition("?")
        match method, path.split("/"):
            case "GET", [*_, "user"]:
                return {"login": "bot", "username": "bot"}
            case _, ["graphql"]:
                return {"data": {"viewer": {"login": "bot"}}}
            case "GET", [*_, "commits", commit, _]:
                return [describe(it) for it in self.requests if it.merge and it.merge.commit == commit]
            case "GET", [*_, "reviews"]:
                return []
            case "GET", [*_, "pulls" | "merge_requests" as kind, number]:
                request = self.requests[int(number) - 1]
                is_open = {"state": "open"} if kind == "pulls" and not request.merge else {}
                return describe(request) | is_open
            case "GET", [*_, number, "comments" | "notes"]:
                request = self.requests[int(number) - 1]
                authors = {"user": {"login": "bot"}, "author": {"username": "bot"}}
                return [vars(comment) | authors for comment in request.comments if "&page=2" not in query]
            case "POST", [*_, number, "comments" | "notes"]:
                request = self.requests[int(number) - 1]
                time = self.now()
                request.comments.append(Comment(self.seconds, json.loads(body)["body"], time, time))
                return {}
            case "PATCH" | "PUT", [*_, "comments" | "notes", number]:
                (comment,) = (c for r in self.requests for c in r.comments if c.id == int(number))
                comment.body, comment.updated_at = json.loads(body)["body"], self.now()
                return {}
        raise AssertionError(f"the stand-in lacks {method} {path}")


def describe(request: Request) -> dict[str, object]:
    """The fields of both forges."""
    merge = request.merge
    return {
        "number": request.number,
        "iid": request.number,
        "state": "merged" if merge else "opened",
        "head": {"sha": request.commit},
        "sha": request.commit,
        "merge_commit_sha": merge and merge.commit,
        "merged_at": merge and merge.time,
    }
