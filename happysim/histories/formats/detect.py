"""Detects the format of a history file and parses it into a table."""

from __future__ import annotations

import re
from collections.abc import Collection
from contextlib import suppress

from happysim.histories.formats.delimited import read_table
from happysim.histories.formats.edn import Edn
from happysim.histories.formats.entry_reader import EntryReader
from happysim.histories.formats.jepsen_log import read_log
from happysim.histories.formats.json_values import json_table
from happysim.histories.formats.spreadsheet_repair import rejoined
from happysim.histories.recording import FileError, Table, TooLarge
from happysim.spec.linearizability.limits import Limits

_ASIDE = r"\s++|;[^\n]*+|//[^\n]*+|\#(?![_{])[^\n{\[(]*+|,"
_FIRST_KEY = re.compile(
    rf"""(?:{_ASIDE}|[\[(]|\#_)*+\{{(?:\s++|;[^\n]*+)*+(?:(?P<json>"[^"\n]*+"\s*+:)|[:"])"""
)
_JEPSEN_LOGGER = re.compile(r"\sjepsen\.(?:core|cli)(?::| -) ")
_REJOINED_MAX = 1 << 22  # characters; a damaged file is parsed up to six more times


def table_of(text: str, named: Collection[str], limits: Limits) -> Table:
    """Detect the format of `text` and parse it, always keeping the `named` columns.

    Raises `FileError`.
    """
    if not text or text.isspace():
        raise FileError("the file is empty")
    try:
        found = (
            _maps(text, named, limits) or read_log(text, limits) or read_table(text, named, limits)
        )
        if found is not None:
            return found
        if _JEPSEN_LOGGER.search(text):
            raise FileError("this Jepsen log has no operations; its run ended before the first one")
        raise FileError(
            "unknown format: this is not EDN, JSON or a Jepsen log, and no row names columns "
            "such as client, op, value, invoked, returned and result"
        )
    except TooLarge:
        raise
    except FileError:
        if len(text) <= _REJOINED_MAX:
            for maps, log in rejoined(text):
                with suppress(FileError):
                    found = _maps(maps, named, limits) or read_log(log, limits)
                    if found is not None:
                        found.format += " that a spreadsheet split into cells"
                        return found
        raise


def _maps(text: str, named: Collection[str], limits: Limits) -> Table | None:
    """Parse `text` as EDN maps or JSON objects; return None if it starts like neither."""
    first = _FIRST_KEY.match(text)
    if first is None:
        return None
    if first["json"]:
        return json_table(text, named, limits)
    table = EntryReader(text, Edn(limits), named).read_all()
    table.in_order, table.units = True, {"time": "ns"}  # as Jepsen defines
    return table
