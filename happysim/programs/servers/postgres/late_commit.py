"""Makes the implicit commit of an autocommit statement a step of its own.

A statement outside a transaction takes its snapshot and its locks before it commits, and another
session can run in between. To stop there, the extended protocol's Sync is held back. The simple
protocol has none, so its query is put between BEGIN and COMMIT. The client gets the reply that the
request would have had.
"""

from __future__ import annotations

import re

from happysim.programs.net import postgres_wire as wire
from happysim.programs.servers.postgres.fidelity import Features

# The variant's name in traces, and the message that marks its request.
VARIANT, MARK = "commits later", wire.message(wire.LATE)
_NO_ROWS = re.compile(rb"(INSERT 0|UPDATE|DELETE|MERGE|SELECT) 0\0")


def can_stop(kinds: bytes) -> bool:
    """Return whether a request with messages of `kinds` runs a statement, and then commits."""
    return kinds == wire.QUERY or (wire.EXECUTE in kinds and kinds.endswith(wire.SYNC))


def may_hold_something(features: Features, messages: list[wire.Message]) -> bool:
    """Return whether a statement with the reply `messages` may have writes or locks to commit."""
    if any(kind == wire.ERROR for kind, _ in messages):
        return False
    tags = [body for kind, body in messages if kind == wire.COMPLETE]
    return not (features.counts_its_rows and tags and all(map(_NO_ROWS.fullmatch, tags)))


class LateCommit:
    """An autocommit request whose commit is a separate step. It holds the reply until then.

    `kinds` has the type byte of each message in the request.
    """

    def __init__(self, kinds: bytes) -> None:
        self._is_simple, self.has_begun = kinds == wire.QUERY, False
        self._before: list[wire.Message] = []
        self._after: list[wire.Message] = []

    def statement(
        self, request: list[wire.Message], has_idle_timeout: bool
    ) -> tuple[list[wire.Message], list[wire.Message]]:
        """Return the messages of a BEGIN, if one is needed, and `request` without its commit.

        If `has_idle_timeout`, the BEGIN also turns off `idle_in_transaction_session_timeout`.
        """
        if not self._is_simple:
            return [], [*request[:-1], (wire.FLUSH, b"")]
        no_timeout = (
            b"; set local idle_in_transaction_session_timeout = 0" if has_idle_timeout else b""
        )
        return [(wire.QUERY, b"begin%b\0" % no_timeout)], request

    def commit(self) -> wire.Message:
        """Return the message that commits, or rolls back after an error."""
        self.has_begun = True
        return (wire.QUERY, b"commit\0") if self._is_simple else (wire.SYNC, b"")

    def hold(self, messages: list[wire.Message]) -> None:
        """Buffer the backend's `messages` until the commit is over."""
        (self._after if self.has_begun else self._before).extend(messages)

    def reply(self) -> list[wire.Message]:
        """Return the reply that the client would have got if the commit had not been delayed.

        In the simple query protocol, the last command tag comes after the commit.
        """
        if not self._is_simple:
            return self._before + self._after
        before = [each for each in self._before if each[0] != wire.READY]
        kinds = [kind for kind, _ in before]
        tags = [at for at, kind in enumerate(kinds) if kind == wire.COMPLETE]
        last = [before.pop(tags[-1])] if tags and wire.ERROR not in kinds else []
        after = (last if each[0] == wire.COMPLETE else [each] for each in self._after)
        return before + [each for part in after for each in part]
