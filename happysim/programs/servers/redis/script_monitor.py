"""Observes the commands that Lua scripts call, by Redis's `MONITOR`."""

from __future__ import annotations

import re

from happysim.programs.servers.redis import resp
from happysim.programs.servers.redis.resp import Command
from happysim.programs.servers.redis.session import Connection

# A line is `TIME [DATABASE CLIENT] "word" "word"`. Each real client is on a Unix socket.
_OF_SCRIPT = re.compile(rb"\S+ \[\d+ (?!unix:)[^\]]*\] (.*)", re.DOTALL)
_WORD = re.compile(rb'"((?:[^"\\]|\\.)*+)"', re.DOTALL)


class ScriptMonitor(Connection):
    """A connection that monitors only while a script of a client runs, as ours call far more."""

    def start(self) -> None:
        self.ask(("MONITOR",))

    def stop(self) -> list[Command]:
        """Return the commands that scripts have called since `start`."""
        self.sock.sendall(resp.encoded("RESET"))
        called = []
        while (line := self.read().value) != b"RESET":
            if found := _OF_SCRIPT.fullmatch(line):
                name, *arguments = map(_unescaped, _WORD.findall(found[1]))
                called.append((name.upper(), *arguments))
        return called


def _unescaped(word: bytes) -> bytes:
    return word.decode("unicode_escape").encode("latin-1")
