"""Normalizes the names of operations and clients, and assembles the arguments of calls."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Sequence
from typing import Any

from happysim.histories.fields.numbers import plain_letters
from happysim.histories.recording import Records, mapped, picked

_NAMES = {
    "read": "read r get select load final_read",
    "write": "write w put set store",
    "cas": "cas compare_and_set compare_and_swap compareandset compareandswap put_if putif",
    "append": "append",
    "delete": "delete del remove",
    "enqueue": "enqueue enq",
    "dequeue": "dequeue deq",
    "acquire": "acquire lock",
    "release": "release unlock",
    "add": "add",
    "broadcast": "broadcast",
    "transfer": "transfer",
    "generate": "generate",
}
KINDS = {name: kind for kind, names in _NAMES.items() for name in names.split()}
STANDARD = tuple(_NAMES)
# Operations whose result is data, and those whose result says whether they succeeded.
READS = ("read", "dequeue", "generate")
ATTEMPTS = ("cas", "acquire", "release")


def plain_operation(name: Any) -> str:
    """Return the name of an operation in lower case, with underscores between its words."""
    text = plain_letters(str(name or "")).strip(" .:")
    return re.sub(r"[\s_-]+", "_", re.sub(r"(?<=[a-z])(?=[A-Z])", "_", text)).lower()


def kinds_of(names: Sequence[Any]) -> list[str]:
    """Map operation `names` to standard names, such as `PUT` to `write`.

    An unknown name is only converted to snake case.
    """
    return mapped(lambda name: KINDS.get(plain := plain_operation(name), plain), names)


def clients_of(records: Records) -> list[str]:
    """Return the normalized client name of each row of `records`, or "" if the row has none."""
    return mapped(
        lambda name: "" if name is None else unicodedata.normalize("NFKC", str(name)).strip(),
        records.column("client"),
    )


def arguments(records: Records, rows: Sequence[int], kinds: Sequence[str]) -> list[Any]:
    """Return the argument of the calls in `rows`: `value`, or else `expected` and `update`."""
    values = picked(records.column("value"), rows)
    if not {"expected", "update"} & records.columns.keys():
        return values
    missing = (None, "") if records.table.is_text else (None,)
    before = [*values]
    olds, news = (picked(records.column(name), rows) for name in ("expected", "update"))
    for at, (kind, value, old, new) in enumerate(zip(kinds, before, olds, news, strict=True)):
        takes_pair = kind == "cas" or (kind not in STANDARD and old not in missing)
        if value in missing:
            if takes_pair:
                values[at] = old, new
            elif kind not in READS and new not in missing:
                values[at] = new
        elif takes_pair and old not in missing and not isinstance(value, tuple):
            values[at] = old, value if new in missing else new
    if values == before:
        records.drop("expected", "update")
    return values
