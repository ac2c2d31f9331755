"""Stands in for the APIs of GitHub Enterprise and GitLab, by translating the few calls that the scripts make to Gitea's."""

import ctypes
import json
import os
import ssl
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qs, urlsplit

import gitea
from gitea import Response
from machine import WORK, run

HOST = "127.0.0.2"
LONGEST_COMMENT = 65_536
CLONE_NEWNET = 0x40000000

# A network namespace in which only the forge answers.
ISOLATED = WORK / "isolated"

# Each runs once, after a job has sent a comment and before Gitea gets it.
before_next_comment: list[Callable[[], None]] = []


def start() -> None:
    certificate, key = WORK / "proxy.crt", WORK / "proxy.key"
    subject = ["-subj", "/CN=proxy", "-addext", f"subjectAltName=IP:{HOST}"]
    run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", *subject, "-out", certificate, "-keyout", key)
    for variable in "SSL_CERT_FILE", "GIT_SSL_CAINFO", "CURL_CA_BUNDLE":
        os.environ[variable] = str(certificate)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate, key)
    with ThreadPoolExecutor() as other_thread:
        isolated = other_thread.submit(listen_in_new_namespace).result()
    for server in ThreadingHTTPServer((HOST, 443), Handler), isolated:
        server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()


def listen_in_new_namespace() -> ThreadingHTTPServer:
    """Moves this thread to the namespace. Any other thread can serve the socket, and still reaches Gitea."""
    assert ctypes.CDLL(None).unshare(CLONE_NEWNET) == 0
    ISOLATED.touch()
    run("mount", "--bind", "/proc/self/ns/net", ISOLATED)
    run("ip", "link", "set", "lo", "up")
    return ThreadingHTTPServer((HOST, 443), Handler)


class Handler(BaseHTTPRequestHandler):
    def answer(self) -> None:
        body = self.read_body()
        if self.path.startswith("/api/"):
            response = self.answer_api(json.loads(body or "null"))
        else:
            names = "Authorization", "Content-Type", "Content-Encoding", "Git-Protocol"
            headers = {name: self.headers[name] for name in names if name in self.headers}
            response = gitea.send(self.command, self.path, body, headers)
        self.send_response(response.status)
        if response.status == 401:
            self.send_header("WWW-Authenticate", "Basic")
        self.send_header("Content-Type", response.content_type)
        self.send_header("Content-Length", str(len(response.body)))
        self.end_headers()
        self.wfile.write(response.body)

    do_GET = do_POST = do_PATCH = do_PUT = answer

    def read_body(self) -> bytes:
        if "Transfer-Encoding" not in self.headers:
            return self.rfile.read(int(self.headers.get("Content-Length", 0)))
        chunks: list[bytes] = []
        while not chunks or chunks[-1]:
            size = int(self.rfile.readline(), 16)
            chunks.append(self.rfile.read(size + len("\r\n"))[:size])
        return b"".join(chunks)

    def answer_api(self, body: Any) -> Response:
        token = (self.headers["PRIVATE-TOKEN"] or self.headers["Authorization"]).split()[-1]
        (user,) = (name for name in gitea.tokens if token in (gitea.tokens[name], gitea.tokens_without_push[name]))
        url = urlsplit(self.path)
        match url.path.split("/")[2:]:
            case ["graphql"]:
                return reply({"data": {"viewer": {"login": user}}})
            case ["v3", *path] if "pulls" in path and self.headers.get_all("X-GitHub-Api-Version") != ["2022-11-28"]:
                return reply({"message": "The newest version has no merge_commit_sha"}, 400)
            case ["v3", *path]:
                return github(self.command, path, body, user)
            case ["v4", *_] if parse_qs(url.query).get("page", ["1"]) != ["1"]:
                return reply([])
            case ["v4", *path]:
                return gitlab(self.command, path, body, user)
        return reply({"message": "Not Found"}, 404)

    def log_message(self, format: str, *args: object) -> None:
        """Gitea logs the requests."""


def reply(value: object, status: int = 200) -> Response:
    return Response(status, json.dumps(value).encode())


def merged(repository: str, commit: str) -> list[Any]:
    pulls = gitea.api("GET", f"repos/{gitea.OWNER}/{repository}/pulls?state=closed")
    return [pull for pull in pulls if pull["merged"] and commit == pull["merge_commit_sha"]]


def github(method: str, path: list[str], body: Any, user: str) -> Response:
    match method, path:
        case "GET", ["user"] if user == gitea.BOT:
            return reply({"message": "Resource not accessible by integration"}, 403)
        case "GET", ["repos", _, repository, "commits", commit, "pulls"]:
            return reply(merged(repository, commit))
        case "GET", [*_, "comments"]:
            comments = gitea.api("GET", "/".join(path))
            for comment in comments:
                comment["user"]["type"] = "User" if comment["user"]["login"] == gitea.OWNER else "Bot"
            return reply(comments)
        case "POST" | "PATCH", _:
            if len(body["body"]) > LONGEST_COMMENT:
                return reply({"message": "Body is too long"}, 422)
            while before_next_comment:
                before_next_comment.pop()()
    return gitea.try_api(method, "/".join(path), body, user)


def gitlab(method: str, path: list[str], body: Any, user: str) -> Response:
    if path == ["user"]:
        return reply({"username": user})
    _, project, *rest = path
    base = f"repos/{gitea.OWNER}/{project}"
    match method, rest:
        case "GET", ["repository", "commits", commit, "merge_requests"]:
            return reply([merge_request(pull) for pull in merged(project, commit)])
        case "GET", ["merge_requests", number]:
            return reply(merge_request(gitea.api("GET", f"{base}/pulls/{number}")))
        case "GET", ["merge_requests", number, "notes"]:
            comments = gitea.api("GET", f"{base}/issues/{number}/comments")
            return reply([comment | {"author": {"username": comment["user"]["login"]}} for comment in comments])
        case "POST", ["merge_requests", number, "notes"]:
            return gitea.try_api("POST", f"{base}/issues/{number}/comments", body, user)
        case "PUT", ["merge_requests", _, "notes", note]:
            return gitea.try_api("PATCH", f"{base}/issues/comments/{note}", body, user)
    return reply({"message": "404 Not Found"}, 404)


def merge_request(pull: Any) -> dict[str, object]:
    is_fast_forward = pull["merge_commit_sha"] == pull["head"]["sha"]
    return {
        "iid": pull["number"],
        "state": "merged" if pull["merged"] else {"open": "opened", "closed": "closed"}[pull["state"]],
        "sha": pull["head"]["sha"],
        "merge_commit_sha": None if is_fast_forward else pull["merge_commit_sha"],
        "merged_at": pull["merged_at"],
    }
