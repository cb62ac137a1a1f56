"""Maps column names to the fields of a call, and reads units from the names."""

from __future__ import annotations

import re
import unicodedata
from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from functools import lru_cache

from happysim.histories.recording import FileError

# The column names for each field. If two columns match one field, the name listed first wins,
# except for the fields in `_ONCE`, where that is ambiguous.
_NAMES = {
    "client": "client process thread worker session connection actor user node host",
    "op": "op operation f function action method command call func verb",
    "key": "key register object item variable resource k path lock mutex queue topic",
    "value": "value val arg args argument input written write_value new_value param payload",
    "expected": "expected expect old old_value compare",
    "update": "update new replacement swap",
    "result": "result output response answer out returned_value return_value read_value observed"
    " reply",
    "invoked": "invoked invoke invocation start started begin began call_time called request_time"
    " sent issued",
    "returned": "returned return end ended finish finished complete completed stop done received",
    "duration": "duration latency elapsed took time_taken",
    "response_time": "response_time",
    "kind": "type kind event event_type phase status call_status outcome state",
    "time": "time timestamp ts datetime date_time date",
    "index": "index",
    "error": "error err exception error_message error_msg error_code error_type errno failure"
    " failed timed_out",
    "ok": "ok success succeeded successful is_ok is_success acked acknowledged",
    "code": "status_code http_status http_status_code http_code response_code response_status"
    " resp_code resp_status statuscode http_response_status_code code",
    "grpc": "grpc_status grpc_code grpc_status_code rpc_status rpc_code grpc",
    "final": "final",
}
FIELDS = tuple(name for name in _NAMES if name != "response_time")
_UNKNOWN_KEPT = 16
_ONCE = ("op", "key", "value", "result", "kind", "invoked", "returned")
_KNOWN = {
    name: (field, at) for field, all_ in _NAMES.items() for at, name in enumerate(all_.split())
}
# The redundant words in the headings of these fields, as in `client_id` and `ts_end`.
_BESIDE = {
    ("client", "op", "key"): re.compile(r"_(?:id|name|no|type)$"),
    ("invoked", "returned"): re.compile(
        r"_(?:time|at|timestamp|ts)$|^(?:time|timestamp|ts|t|op|operation|request|call)_"
    ),
}

_OUTCOME = re.compile(
    r"(?:^|_)(?:status|code|rc|outcome|result|ok|success\w*|succeeded|err|error|fail\w*|exception"
    r"|timeout|timed_out)(?:_(?:text|msg|message|reason|class|kind|name))?$"
)

_UNITS = {
    "s": "s sec secs second seconds",
    "ms": "ms msec msecs milli millis millisecond milliseconds",
    "us": "us usec usecs micro micros microsecond microseconds",
    "ns": "ns nsec nsecs nano nanos nanosecond nanoseconds",
    "min": "min mins minute minutes",
}
UNITS = {name: unit for unit, names in _UNITS.items() for name in names.split()}


class KeptColumns:
    """Chooses which columns of a file a parser stores.

    They are those with a known heading, those that the user has `named`, and the first 16 others.
    """

    def __init__(self, named: Collection[str]) -> None:
        self._named, self._room = named, _UNKNOWN_KEPT
        self.headings: dict[str, bool] = {}

    def keeps(self, heading: str) -> bool:
        """Record `heading`, and return whether the parser should store its column."""
        if heading not in self.headings:
            is_known = heading in self._named or field_of(heading) is not None
            is_known = is_known or is_outcome_heading(heading)
            self._room -= not is_known
            self.headings[heading] = is_known or self._room >= 0
        return self.headings[heading]


@lru_cache(maxsize=1024)
def field_of(heading: str) -> tuple[str, int, str] | None:
    """Return the field that the column `heading` names, such as `client`; None if it is unknown.

    The result is (field, rank, time unit or ""). Of two headings for a field, the lower rank wins.
    """
    name = plain_name(heading)
    found = _lookup(name)
    if found is not None:
        return (*found, "")
    head, _, last = name.rpartition("_")
    if head and last in UNITS:
        found = _lookup(head.removesuffix("_in"))
        return None if found is None else (*found, UNITS[last])
    return None


def is_outcome_heading(heading: str) -> bool:
    """Return whether a heading such as `db_status` suggests that it says how calls ended."""
    return _OUTCOME.search(plain_name(heading)) is not None


def unit_of(text: str) -> str | None:
    """Return the time unit that `text` names, such as "ms" for "(millis)", or None."""
    return UNITS.get(text.strip(" ()[]").lower().replace("µ", "u").replace("μ", "u"))


def plain_name(heading: str) -> str:
    """Return `heading` in lower case, with an underscore between its words."""
    text = unicodedata.normalize("NFKC", heading).replace("µ", "u").replace("μ", "u")
    text = re.sub(r"(?<=[a-z])(?=[A-Z])", "_", text)
    return re.sub(r"[^a-z0-9]+", "_", text.lower()).strip("_")


def _lookup(name: str) -> tuple[str, int] | None:
    if name in _KNOWN:
        return _KNOWN[name]
    for fields, beside in _BESIDE.items():
        found = _KNOWN.get(beside.sub("", name))
        if found is not None and found[0] in fields:
            return found
    return None


def _in_context(headings: Sequence[str]) -> dict[str, str]:
    """Map the `headings` whose meaning depends on the others, like `type`, to a call's fields."""
    found = [(each, field_of(each)) for each in headings]
    fields = Counter(each[0] for _, each in found if each is not None)
    made = {}
    for heading, each in found:
        name = plain_name(heading)
        if each is None:
            continue
        if name == "call" and fields["op"] > 1:
            made[heading] = "invoked"
        elif name in ("return", "returned") and fields["returned"] > 1:
            made[heading] = "result"
        elif name in ("type", "kind") and fields["kind"] > 1 and not fields["op"]:
            made[heading] = "op"
        elif name in ("status", "outcome") and fields["kind"] > 1 and fields["op"]:
            made[heading] = "ok"
    return made


def fields_of(headings: Iterable[str], line: int, without: Collection[str] = ()) -> dict[str, str]:
    """Map each field of a call, such as `client`, to the one of `headings` that names it.

    The fields in `without` are skipped. Raises `FileError` at `line` if two headings are ambiguous.
    """
    best: dict[str, tuple[int, str]] = {}
    headings = list(headings)
    meant = _in_context(headings)
    for heading in headings:
        found = field_of(heading)
        if found is None or meant.get(heading, found[0]) in without:
            continue
        field, rank = meant.get(heading, found[0]), found[1]
        is_clear = field == "key" and field in best and 0 in (rank, best[field][0])
        if field in best and ((field in _ONCE and not is_clear) or best[field][0] == rank):
            raise FileError.at(
                line,
                f"{best[field][1]!r} and {heading!r} may both be the {field} of a call; rename "
                f"one of them, or choose with --column {field}=NAME",
            )
        if field not in best or rank < best[field][0]:
            best[field] = rank, heading
    made = {field: heading for field, (_, heading) in best.items()}
    _settle(made, line, without)
    return made


def _settle(found: dict[str, str], line: int, without: Collection[str]) -> None:
    """Resolve the ambiguous fields `response_time` and `update` in `found`, in place.

    `found` maps a call's fields to headings, and the user has assigned the fields `without`. Raises
    `FileError` at `line` if a response time could be a moment or a duration.
    """
    fields = {*found, *without}
    heading = found.pop("response_time", None)
    if heading is not None and fields.isdisjoint(("returned", "duration")):
        if plain_name(found.get("invoked", "")) != "request_time":
            raise FileError.at(
                line,
                f"{heading!r} may be a moment or a duration; pass --column returned={heading} or "
                f"--column duration={heading}",
            )
        found["returned"] = heading
    if "update" in found and fields.isdisjoint(("expected", "value")):
        found["value"] = found.pop("update")
