"""The clients of `happysim try`: they send requests to an app, and return the answers."""

from __future__ import annotations

import asyncio
import json
import re
from typing import Any, NamedTuple
from urllib.parse import quote

from happysim.programs.net.asgi.server import parser

APP = "app"
NO_ANSWER = "no answer"
JSON = "application/json"
_PATIENCE_SECONDS = 60
# Server-sent events may never end, so the client leaves once they begin.
_STREAM = "(a stream of events)"
# In a request, `<<0>>` stands for the first of its references.
_REFERENCE = re.compile(r'"<<(\d+)>>"|<<(\d+)>>')
# UUIDs, times, hex tokens, JWTs and password hashes differ between orders without meaning anything.
_VOLATILE = re.compile(
    r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|\b[0-9a-f]{24,}\b"
    r"|\d{4}-\d\d-\d\d[T ][\d:.]+|\b1704\d{6,}(\.\d+)?"
    r"|\beyJ[\w-]+\.[\w-]+\.[\w-]*|\$(2[aby]|argon2|pbkdf2|scrypt)[\w$./+=,-]+"
)


class Reference(NamedTuple):
    """A value in the answer to the request with `label`, such as the id of a new item.

    `keys` are the path to the value in `Answer.values`. `example` stands for the value in reports,
    and is sent instead if the answer lacks it.
    """

    label: int
    keys: tuple[str | int, ...]
    example: str | int
    is_text: bool = False


class Request(NamedTuple):
    """An HTTP request. Later ones refer to its answer by its `label`, if that is not 0."""

    method: str
    path: str
    body: str = ""
    content_type: str = JSON
    headers: tuple[str, ...] = ()
    references: tuple[Reference, ...] = ()
    label: int = 0

    def __str__(self) -> str:
        return " ".join(self.resolved({})[:3]).strip()

    def resolved(self, values: dict[int, Any]) -> Request:
        """Return this request with its references filled in from `values`, the answers by label."""

        def replacement(match: re.Match[str]) -> str:
            reference = self.references[int(match[1] or match[2])]
            try:
                value = values[reference.label]
                for key in reference.keys:
                    value = value[key]
            except (LookupError, TypeError):
                value = reference.example
            if match[1]:
                return json.dumps(str(value) if reference.is_text else value)
            return quote(str(value), safe="=+@")

        if not self.references:
            return self
        path, body, *headers = (
            _REFERENCE.sub(replacement, each) for each in (self.path, self.body, *self.headers)
        )
        return self._replace(path=path, body=body, headers=tuple(headers), references=())


class Answer(NamedTuple):
    """An HTTP response. `text` is the status and the body.

    `created` is the last path segment of its `Location` header.
    """

    text: str
    created: str = ""

    @property
    def is_success(self) -> bool:
        return self.text < "400"

    @property
    def values(self) -> dict[str, Any]:
        """The parsed body and the created id, which a later request's `Reference` can select."""
        try:
            body = json.loads(self.text[4:])
        except ValueError:
            body = None
        return {"body": body, "location": self.created}


async def clients(
    rounds: tuple[tuple[Request, ...], ...], headers: tuple[str, ...], pause: float = 1
) -> tuple[str, ...]:
    """Send each round of requests concurrently, and return each answer's status and body.

    The client adds `headers` to each request, and sleeps `pause` seconds after each round. Values
    that differ between runs, such as UUIDs and times, are replaced by numbers: `…1…`.
    """
    numbers: dict[str, int] = {}

    def numbered(match: re.Match[str]) -> str:
        return f"…{numbers.setdefault(match[0], len(numbers))}…"

    answers = await send_rounds(rounds, headers, pause)
    return tuple(_VOLATILE.sub(numbered, each.text) for each in answers)


async def send_rounds(
    rounds: tuple[tuple[Request, ...], ...], headers: tuple[str, ...], pause: float = 1
) -> list[Answer]:
    """Send the requests of each round concurrently, and return all answers.

    Each request has its own connection, and the extra `headers`. The client sleeps for `pause`
    seconds after each of the `rounds`.
    """
    answers: list[Answer] = []
    values: dict[int, Any] = {}
    streams: list[tuple[asyncio.StreamReader, asyncio.StreamWriter]] = []
    for requests in rounds:
        try:
            while len(streams) < len(requests):
                streams.append(await asyncio.open_connection(APP, 80))
        except ConnectionError:
            answers += [Answer(NO_ANSWER)] * len(requests)
        else:
            pairs = zip([each.resolved(values) for each in requests], streams, strict=False)
            answers += await asyncio.gather(*[_ask(each, headers, *ends) for each, ends in pairs])
        if requests[-1].label:
            values[requests[-1].label] = answers[-1].values
        # Give the app time to finish its work after an answer, or to restart after a crash.
        await asyncio.sleep(pause)
        for ends in [each for each in streams if each[0].at_eof() or each[0].exception()]:
            ends[1].close()
            streams.remove(ends)
    for _, writer in streams:
        writer.close()
    return answers


async def _ask(
    request: Request,
    headers: tuple[str, ...],
    reader: asyncio.StreamReader,
    writer: asyncio.StreamWriter,
) -> Answer:
    body = request.body.encode()
    lines = [f"{request.method} {request.path} HTTP/1.1", "host: localhost"]
    lines += (*headers, *request.headers)
    if body:
        lines += [f"content-type: {request.content_type}", f"content-length: {len(body)}"]
    writer.write("\r\n".join([*lines, "", ""]).encode() + body)
    data = b""
    try:
        async with asyncio.timeout(_PATIENCE_SECONDS):
            while more := await reader.read(1 << 16):
                data += more
                if answer := _answer(data):
                    if answer.text.endswith(_STREAM):
                        writer.close()
                    return answer
    except TimeoutError:
        raise TimeoutError(f"{request} is not answered in {_PATIENCE_SECONDS} s") from None
    except ConnectionError:
        return Answer(NO_ANSWER)
    return Answer(NO_ANSWER)


def _answer(data: bytes) -> Answer | None:
    """Parse the HTTP response in `data`. Return None if it is incomplete."""
    h11 = parser()
    http = h11.Connection(h11.CLIENT)
    http.receive_data(data)
    events = list(iter(http.next_event, h11.NEED_DATA))
    if events and dict(events[0].headers).get(b"content-type", b"").startswith(
        b"text/event-stream"
    ):
        return Answer(f"{events[0].status_code} {_STREAM}")
    if not events or not isinstance(events[-1], h11.EndOfMessage):
        return None
    body = b"".join(each.data for each in events[1:-1]).decode(errors="replace")
    location = dict(events[0].headers).get(b"location", b"").decode(errors="replace")
    text = f"{events[0].status_code} {body}".strip()
    return Answer(text, location.rstrip("/").rpartition("/")[2])
