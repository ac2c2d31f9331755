"""Draws a comment for the manual, as Gitea shows it."""

import gitea
from machine import WORK, run
from repository import Repository, Request

# The comment covers the rest of the page.
STYLE = """<style>
.timeline-item.comment[id^=issuecomment] {
  position: fixed !important; inset: 0; z-index: 999; margin: 0 !important; padding: 12px 12px 12px 28px !important;
  background: white;
}
.comment-header-right { display: none !important; }
</style>"""


def draw(repository: Repository, request: Request, picture: str) -> None:
    gitea.api("PATCH", repository.path, {"private": False})
    html = gitea.send("GET", f"/{repository.full_name}/pulls/{request.number}", b"", {}).body.decode()
    page = WORK / "comment.html"
    page.write_text(html.replace("<head>", f'<head><meta charset="utf-8"><base href="http://{gitea.ADDRESS}/">{STYLE}'))
    flags = ["--headless", "--no-sandbox", "--disable-gpu", "--disable-background-networking", "--hide-scrollbars"]
    run("chromium", *flags, "--window-size=800,1175", f"--screenshot={picture}", page.as_uri())
