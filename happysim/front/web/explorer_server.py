"""The explorer's HTTP server: loopback only, and protected by a token.

Any page that is open in the same browser, and any user of the same machine, can reach a port of the
loopback interface. So each request must name this server as its host, which prevents DNS rebinding.
Each API request must also come from our own page and carry the token from the printed address. The
token follows `#`, so browsers never send it as part of a URL.

`explorer_model.py` implements the requests. They run one at a time in the main thread, as a search
does.
"""

from __future__ import annotations

import hmac
import secrets  # noqa: TID251 - no run sees it
import signal
import socket
import sys
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

import uvicorn
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import JSONResponse, PlainTextResponse, Response
from starlette.routing import Route

from happysim.errors import HappysimError
from happysim.front.options import UsageError
from happysim.front.reporting.errors_as_text import error_as_text
from happysim.front.web.explorer_model import ExplorerModel
from happysim.front.web.run_page import WEB

HOST = "127.0.0.1"
_FILES = {
    "/": ("explorer.html", "text/html"),
    "/look.css": ("look.css", "text/css"),
    "/explorer.css": ("explorer.css", "text/css"),
    "/run.css": ("run.css", "text/css"),
    "/state.js": ("state.js", "text/javascript"),
    "/run.js": ("run.js", "text/javascript"),
    "/explorer.js": ("explorer.js", "text/javascript"),
}
# The page may load only its own files and connect only to this server, and cannot be framed.
_HEADERS = {
    "Content-Security-Policy": (
        "default-src 'none'; img-src data:; script-src 'self'; style-src 'self'; "
        "connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
    ),
    "X-Content-Type-Options": "nosniff",
    "Referrer-Policy": "no-referrer",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Cache-Control": "no-store",
}
# The maximum size of a request in bytes, which is enough for any path.
_BODY_MAX = 1 << 20


def serve(explored: ExplorerModel, port: int, announce: Callable[[str], object]) -> None:
    """Serve until Ctrl-C, after passing the address to `announce`. Port 0 picks a free port.

    Raises `UsageError` if `port` is in use.
    """
    listening = socket.socket()
    if sys.platform != "win32":  # On Windows this option would allow binding a port that is in use.
        listening.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    try:
        listening.bind((HOST, port))
    except OSError as error:
        listening.close()
        raise UsageError(f"--port {port}: {error.strerror}; omit it to use a free port") from None
    with listening:
        token = secrets.token_urlsafe(24)
        served = application(explored, token)
        config = uvicorn.Config(served, log_level="warning", lifespan="off", server_header=False)
        # Connections that arrive before the server runs are queued.
        listening.listen()
        announce(f"http://{HOST}:{listening.getsockname()[1]}/#{token}")
        uvicorn.Server(config).run(sockets=[listening])


@dataclass(frozen=True)
class Guard:
    """Accepts only requests from the explorer's own page, at the printed address."""

    token: str

    def file_rejection(self, headers: Mapping[str, str]) -> str:
        """Return why a request for a static file is rejected, or an empty string.

        The port is not checked, because a tunnel from a remote machine may use any port.
        """
        named = headers.get("host", "").partition(":")[0] in (HOST, "localhost")
        return "" if named else "the host name must be 127.0.0.1 or localhost"

    def rejection(self, headers: Mapping[str, str]) -> str:
        """Return why an API request is rejected, or an empty string."""
        if why := self.file_rejection(headers):
            return why
        if headers.get("origin") != f"http://{headers['host']}":
            return "requests must come from the explorer's own page"
        given = headers.get("x-happysim-token", "")
        if not hmac.compare_digest(given.encode(), self.token.encode()):
            return (
                "the token in this URL is missing or belongs to another server; open the address "
                "that `happysim explore` printed. To keep the path, append the rest of this URL, "
                "from the first & on"
            )
        length = headers.get("content-length", "")
        is_short = length.isdecimal() and int(length) <= _BODY_MAX
        return "" if is_short else "the path is too long"


def application(explored: ExplorerModel, token: str) -> Starlette:
    """Return the web app for `explored`. Its API requires `token`."""
    guard = Guard(token)

    async def file(request: Request) -> Response:
        if why := guard.file_rejection(request.headers):
            return _forbidden(why)
        name, kind = _FILES[request.url.path]
        return Response((WEB / name).read_bytes(), media_type=kind, headers=_HEADERS)

    async def answer(request: Request) -> Response:
        if why := guard.rejection(request.headers):
            return _forbidden(why)
        try:
            body = await request.json()
            return JSONResponse(_ANSWERS[request.url.path](explored, body), headers=_HEADERS)
        except HappysimError as error:
            said = error_as_text(error)
        except (KeyError, TypeError, ValueError) as error:
            said = f"malformed request: {type(error).__name__}: {error}"
        return JSONResponse({"error": said}, status_code=400, headers=_HEADERS)

    files = [Route(path, file) for path in _FILES]
    return Starlette(routes=[*files, *(Route(path, answer, methods=["POST"]) for path in _ANSWERS)])


def _look(explored: ExplorerModel, body: Any) -> Any:
    path = None if body["path"] is None else _path(body)
    return explored.look(str(body["start"]), path, int(body["at"]))


def _find(explored: ExplorerModel, body: Any) -> Any:
    with _ended_by_ctrl_c():
        return explored.find(str(body["start"]), _path(body), str(body["property"]))


def _keep(explored: ExplorerModel, body: Any) -> Any:
    return {"said": explored.keep(str(body["start"]), _path(body), str(body["property"]))}


_ANSWERS = {"/look": _look, "/find": _find, "/keep": _keep}


def _path(body: Any) -> list[str]:
    path = body["path"]
    if not isinstance(path, list) or not all(isinstance(each, str) for each in path):
        raise TypeError("`path` must be a list of strings, one for each step")
    return path


def _forbidden(why: str) -> Response:
    return PlainTextResponse(f"refused: {why}\n", status_code=403, headers=_HEADERS)


@contextmanager
def _ended_by_ctrl_c() -> Iterator[None]:
    """Make Ctrl-C interrupt a running search, because the server would otherwise wait for it."""
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    came: list[int] = []

    def end(number: int, frame: object) -> None:
        came.append(number)
        raise KeyboardInterrupt

    before = signal.signal(signal.SIGINT, end)
    try:
        yield
    finally:
        signal.signal(signal.SIGINT, before)
        if came:
            signal.raise_signal(signal.SIGINT)
