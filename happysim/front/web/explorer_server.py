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
import json
import secrets  # noqa: TID251 - no run sees it
import signal
import socket
import sys
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import uvicorn
from starlette.applications import Starlette
from starlette.requests import ClientDisconnect, Request
from starlette.responses import PlainTextResponse, Response
from starlette.routing import Route

from happysim.content.input_files import MIB, NESTING_MAX, is_too_deep
from happysim.errors import HappysimError
from happysim.front.options import UsageError
from happysim.front.reporting.errors_as_text import error_as_text, short_path
from happysim.front.web.explorer_model import ExploreError, ExplorerModel
from happysim.front.web.run_page import WEB
from happysim.sandbox.loaded_sources import loaded_sources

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
# A step takes about 80 bytes, so a request has room for a path of 200,000 steps.
_BODY_MAX_BYTES = 16 * MIB


class _TooLarge(ExploreError):
    """A request is past the limit on its size or its nesting."""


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
        return ""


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
            body = _parsed(await _body_of(request))
            return _json(200, _ANSWERS[request.url.path](explored, body))
        except _TooLarge as error:
            return _json(413, {"error": str(error)})
        except HappysimError as error:
            said = error_as_text(error)
        except (ClientDisconnect, KeyError, OverflowError, TypeError, ValueError) as error:
            said = f"malformed request: {type(error).__name__}: {error}"
        return _json(400, {"error": said})

    files = [Route(path, file) for path in _FILES]
    return Starlette(routes=[*files, *(Route(path, answer, methods=["POST"]) for path in _ANSWERS)])


async def _body_of(request: Request) -> bytes:
    """Read the body of `request`. Raises `_TooLarge` as soon as it is known to pass the limit."""
    too_large = f"the request is larger than {_BODY_MAX_BYTES // MIB} MiB; explore a shorter path"
    if int(request.headers.get("content-length", "0")) > _BODY_MAX_BYTES:
        raise _TooLarge(too_large)
    body = bytearray()
    async for chunk in request.stream():  # A chunked request does not announce its length.
        body += chunk
        if len(body) > _BODY_MAX_BYTES:
            raise _TooLarge(too_large)
    return bytes(body)


def _parsed(body: bytes) -> Any:
    """Return the JSON value in `body`. Raises `_TooLarge` if it is nested too deeply."""
    too_deep = f"the request is nested more than {NESTING_MAX} levels deep; send it from the page"
    try:
        value = json.loads(body)
    except RecursionError:
        raise _TooLarge(too_deep) from None
    if is_too_deep(value):
        raise _TooLarge(too_deep)
    return value


def _look(explored: ExplorerModel, body: Any) -> Any:
    path = None if body["path"] is None else _path(body)
    shown = explored.look(str(body["start"]), path, int(body["at"]))
    return {**shown, "outdated": _restart_advice()}


def _find(explored: ExplorerModel, body: Any) -> Any:
    if advice := _restart_advice():
        raise ExploreError(f"not searched: {advice}")
    with _ended_by_ctrl_c():
        return explored.find(str(body["start"]), _path(body), str(body["property"]))


def _keep(explored: ExplorerModel, body: Any) -> Any:
    if advice := _restart_advice():
        raise ExploreError(f"not saved: {advice}")
    return {"said": explored.keep(str(body["start"]), _path(body), str(body["property"]))}


def _restart_advice() -> str:
    """Return a line that asks for a restart if the user's code has been edited, or else ""."""
    for source in loaded_sources().values():
        path = Path(source.path)
        if not path.is_file() or path.read_bytes() != source.text:
            return (
                f"{short_path(path)} has changed, but this page still runs the old code; "
                "restart `happysim explore`"
            )
    return ""


_ANSWERS = {"/look": _look, "/find": _find, "/keep": _keep}


def _path(body: Any) -> list[str]:
    path = body["path"]
    if not isinstance(path, list) or not all(isinstance(each, str) for each in path):
        raise TypeError("`path` must be a list of strings, one for each step")
    return path


def _json(status: int, value: Any) -> Response:
    # As ASCII, because a text may have lone surrogates, which UTF-8 cannot encode.
    return Response(json.dumps(value), status, _HEADERS, media_type="application/json")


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
