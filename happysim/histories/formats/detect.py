"""Detects the format of a history file and parses it into a table."""

from __future__ import annotations

import re
from collections.abc import Collection

from happysim.histories.formats.delimited import read_table
from happysim.histories.formats.edn import Edn
from happysim.histories.formats.entry_reader import EntryReader
from happysim.histories.formats.jepsen_log import read_log
from happysim.histories.formats.json_values import json_table
from happysim.histories.recording import FileError, Table, TooLarge
from happysim.spec.linearizability.limits import Limits

_ASIDE = r"\s++|;[^\n]*+|//[^\n]*+|\#(?![_{])[^\n{\[(]*+|,"
_FIRST_KEY = re.compile(
    rf"""(?:{_ASIDE}|[\[(]|\#_)*+\{{(?:\s++|;[^\n]*+)*+(?:(?P<json>"[^"\n]*+"\s*+:)|[:"])"""
)
_JEPSEN_LOGGER = re.compile(r"\sjepsen\.(?:core|cli)(?::| -) ")
# A spreadsheet splits a line at its commas, quotes some cells, and doubles the quotes inside them.
_SPLIT_INTO_CELLS = re.compile(
    r"""(?:^|[,;\t])" ?[\[{]*(?::[\w-]+ |""\w+"":)"""  # a quoted cell that starts with a key
    r"""|^\[?\{:[\w-]+ [^,;\n]+; ?:[\w-]+ """,  # semicolons, which start a comment in EDN
    re.MULTILINE,
)
_BEGINNING = 1 << 12  # characters in which to look for that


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
    except FileError as error:
        if _SPLIT_INTO_CELLS.search(text, 0, _BEGINNING):
            raise FileError(
                "this looks like EDN or JSON that a spreadsheet has saved as CSV; pass the "
                f"original file ({error})"
            ) from None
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
