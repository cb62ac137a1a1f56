"""The clients of `happysim try`: they send requests to an app, and return the answers."""

from __future__ import annotations

import asyncio
import re
from typing import NamedTuple

from happysim.programs.net.asgi import parser

APP = "app"
NO_ANSWER = "no answer"
_PATIENCE_SECONDS = 60
# Identifiers and times differ from order to order, and say nothing of it.
_VOLATILE = re.compile(
    r"[0-9a-f]{8}(-?[0-9a-f]{4}){3}-?[0-9a-f]{12}|\d{4}-\d\d-\d\d[T ][\d:.]+|\b1704\d{6,}(\.\d+)?"
)


class Request(NamedTuple):
    """`body` is JSON, or empty."""

    method: str
    path: str
    body: str = ""

    def __str__(self) -> str:
        return " ".join(self).strip()


async def clients(
    rounds: tuple[tuple[Request, ...], ...], headers: tuple[str, ...]
) -> tuple[str, ...]:
    """The requests of a round are sent at once, each on a connection of its own."""
    answers: list[str] = []
    streams: list[tuple[asyncio.StreamReader, asyncio.StreamWriter]] = []
    for requests in rounds:
        try:
            while len(streams) < len(requests):
                streams.append(await asyncio.open_connection(APP, 80))
        except ConnectionError:
            answers += [NO_ANSWER] * len(requests)
        else:
            pairs = zip(requests, streams, strict=False)
            answers += await asyncio.gather(*[_ask(each, headers, *ends) for each, ends in pairs])
        # What the app does after an answer has time to end, and one that is down to come back.
        await asyncio.sleep(1)
        for ends in [each for each in streams if each[0].at_eof() or each[0].exception()]:
            ends[1].close()
            streams.remove(ends)
    for _, writer in streams:
        writer.close()
    return tuple(answers)


async def _ask(
    request: Request,
    headers: tuple[str, ...],
    reader: asyncio.StreamReader,
    writer: asyncio.StreamWriter,
) -> str:
    body = request.body.encode()
    lines = [f"{request.method} {request.path} HTTP/1.1", "host: localhost", *headers]
    lines += ["content-type: application/json", f"content-length: {len(body)}"] * bool(body)
    writer.write("\r\n".join([*lines, "", ""]).encode() + body)
    data = b""
    try:
        async with asyncio.timeout(_PATIENCE_SECONDS):
            while more := await reader.read(1 << 16):
                data += more
                if answer := _answer(data):
                    return answer
    except TimeoutError:
        raise TimeoutError(f"{request} is not answered in {_PATIENCE_SECONDS} s") from None
    except ConnectionError:
        return NO_ANSWER
    return NO_ANSWER


def _answer(data: bytes) -> str:
    """Status and body; empty until all is there."""
    h11 = parser()
    http = h11.Connection(h11.CLIENT)
    http.receive_data(data)
    events = list(iter(http.next_event, h11.NEED_DATA))
    if not events or not isinstance(events[-1], h11.EndOfMessage):
        return ""
    body = b"".join(each.data for each in events[1:-1]).decode(errors="replace")
    return f"{events[0].status_code} {_VOLATILE.sub('…', body)}".strip()
