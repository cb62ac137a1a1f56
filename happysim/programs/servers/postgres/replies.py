"""Removes from PostgreSQL's replies the values that differ between two runs."""

from __future__ import annotations

import re
from collections.abc import Mapping
from itertools import groupby

from happysim.programs.net import postgres_wire as wire
from happysim.programs.server_engine import ServerError

_FIRST_USER_OID = 16384
_NUMBERED = re.compile(rb"(transaction|pivot|relation|database|token) \d+|\(\d+,\d+\)")
# The details of a conflict, a deadlock, a lock timeout and a cancellation have such numbers.
_NUMBERED_CODES, _NOT_YET_CODE = (b"40001", b"40P01", b"55P03", b"57014"), b"55000"


def scrubbed(
    kind: bytes, body: bytes, fields: dict[bytes, bytes], pids: Mapping[int, int]
) -> bytes:
    """Return the `body` of a message with process, transaction and table ids made repeatable.

    `fields` are those of an error or a notice. `pids` maps real process ids to the ones that
    programs see.
    """
    if kind == wire.NOTIFY:
        return pids.get(int.from_bytes(body[:4]), 0).to_bytes(4) + body[4:]
    if kind == wire.COLUMNS:
        made = bytearray(body)
        for at, _, _ in wire.columns_of(body):
            if int.from_bytes(body[at : at + 4]) >= _FIRST_USER_OID:
                made[at : at + 4] = _FIRST_USER_OID.to_bytes(4)
        return bytes(made)
    if fields.get(b"C") == _NOT_YET_CODE and fields.get(b"R") in (b"lastval", b"currval_oid"):
        raise ServerError(
            "currval() and lastval() are supported only in the transaction that has called "
            "nextval(); use INSERT ... RETURNING"
        )
    if fields.get(b"C") in _NUMBERED_CODES:
        body = _NUMBERED.sub(lambda match: re.sub(rb"\d+", b"0", match[0]), body)
        body = re.sub(rb"(?<=rocess )\d+", lambda pid: b"%d" % pids.get(int(pid[0]), 0), body)
    return re.sub(rb"pg_temp_\d+", b"pg_temp", body) if fields else body


def has_different_rows(messages: list[wire.Message]) -> bool:
    """Return whether one result in `messages` has two rows that differ."""
    runs = groupby(messages, lambda message: message[0] == wire.ROW)
    return any(are_rows and len(set(run)) > 1 for are_rows, run in runs)


def with_sorted_rows(messages: list[wire.Message]) -> list[wire.Message]:
    """Return `messages` with the rows of each result sorted."""
    runs = groupby(messages, lambda each: each[0] == wire.ROW)
    return [each for are_rows, run in runs for each in (sorted(run) if are_rows else run)]
