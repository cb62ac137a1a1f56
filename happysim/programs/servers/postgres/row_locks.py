"""Notices statements that could deadlock if they took their row locks one at a time."""

from __future__ import annotations

import re

from happysim.programs.net import postgres_wire as wire
from happysim.programs.servers.postgres.fidelity import Features

_SEVERAL_ROWS = re.compile(rb"(INSERT 0|UPDATE|DELETE|MERGE|SELECT) (?![01]\0)\d+\0")


class RowLocks:
    """The statements of one transaction that have locked several rows.

    Equal statements lock their rows in the same order, so only different ones contend.
    """

    def __init__(self) -> None:
        self._held: set[str] = set()
        self._features: Features | None = None
        self._statement, self._has_waited = "", False

    def begin(self, statement: str, features: Features, is_first: bool) -> None:
        """Record that `statement` (SQL and values) begins, in a new transaction if `is_first`."""
        if is_first:
            self._held.clear()
        self._statement, self._features, self._has_waited = statement, features, False

    def wait_for(self, holder: RowLocks) -> None:
        """Note that the current statement waits for the transaction of `holder`."""
        self._has_waited |= bool(holder._held - {self._statement})

    def has_contended(self, messages: list[wire.Message]) -> bool:
        """Record the reply `messages`. Return whether a deadlock was possible.

        That is so if the statement has waited for another, and both lock several rows.
        """
        features = self._features
        if features is None or not features.may_write:
            return False
        if any(kind == wire.COMPLETE and _SEVERAL_ROWS.fullmatch(body) for kind, body in messages):
            self._held.add(self._statement)
            return self._has_waited
        # The rows that conflict are not counted.
        return self._has_waited and features.lists_rows
