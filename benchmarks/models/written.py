"""Writes histories in each format, independently of the code that reads them."""

from __future__ import annotations

import csv
import io
import json
from collections.abc import Sequence
from decimal import Decimal
from typing import Any, NamedTuple

from happysim.histories.fields.edn_types import (
    Character,
    Keyword,
    MapValue,
    SetValue,
    Symbol,
    Tagged,
)


class Op(NamedTuple):
    """A call. `end` is the time of its `outcome`, which is ok, fail or info."""

    client: int
    f: str
    value: Any
    start: int
    end: int
    result: Any = None
    outcome: str = "ok"
    final: bool = False


def in_edn(value: Any) -> str:
    """Return `value` as EDN. Sets and maps are written in reverse, which must not matter."""
    forms = {
        type(None): lambda: "nil",
        Keyword: lambda: f":{value}",
        Symbol: lambda: str(value),
        Character: lambda: f"\\u{ord(value):04x}",
        Decimal: lambda: f"{value}M",
        tuple: lambda: f"[{' '.join(map(in_edn, value))}]",
        SetValue: lambda: f"#{{{' '.join(map(in_edn, value.items[::-1]))}}}",
        MapValue: lambda: f"{{{', '.join([f'{in_edn(k)} {in_edn(v)}' for k, v in value][::-1])}}}",
        Tagged: lambda: f"#{value.tag} {in_edn(value.value)}",
    }
    return forms.get(type(value), lambda: json.dumps(value))()


def in_json(value: Any) -> str:
    return json.dumps(value, default=lambda each: dict([*each][::-1]))


def events(calls: Sequence[Op]) -> list[dict[str, Any]]:
    """Return Jepsen's events. The times of the calls must be distinct."""
    made: list[dict[str, Any]] = []
    for call in calls:
        common = {"process": call.client, "f": Keyword(call.f)}
        answer = call.result if call.f in ("read", "generate") else call.value
        made.append({"time": call.start, "type": Keyword("invoke"), **common, "value": call.value})
        made.append({"time": call.end, "type": Keyword(call.outcome), **common, "value": answer})
        if call.outcome != "ok":
            made[-1]["error"] = "it went {wrong"
        if call.final:
            made[-1]["final?"] = True
    return sorted(made, key=lambda event: event["time"])


def edn(calls: Sequence[Op]) -> str:
    entries = (", ".join(f":{k} {in_edn(v)}" for k, v in each.items()) for each in events(calls))
    return "".join(f"{{{each}}}\n" for each in entries)


def edn_vector(calls: Sequence[Op]) -> str:
    return "[" + edn(calls).replace("\n", "\n ; {:process 9}\n ") + "]"


def log(calls: Sequence[Op]) -> str:
    return "".join(
        f"INFO  jepsen.util - {each['process']}\t:{each['type']}\t:{each['f']}\t"
        f"{in_edn(each['value'])}\t{each.get('error', '')}\n"
        for each in events(calls)
    )


def json_lines(calls: Sequence[Op]) -> str:
    return "".join(f"{in_json(each)}\n" for each in events(calls))


def json_array(calls: Sequence[Op]) -> str:
    return '{"name": "run", "history": [\n' + ",\n".join(map(in_json, events(calls))) + "\n]}"


def _whole(call: Op) -> dict[str, Any]:
    names = ("client", "op", "value", "start", "end", "result", "status")
    return dict(zip(names, call, strict=False))


def json_calls(calls: Sequence[Op]) -> str:
    return "".join(f"{in_json(_whole(each))}\n" for each in calls)


def csv_calls(calls: Sequence[Op]) -> str:
    made = io.StringIO()
    rows = csv.writer(made, lineterminator="\n")
    rows.writerow(_whole(calls[0]))
    for call in calls:
        rows.writerow(in_edn(x) if isinstance(x, tuple) else x for x in _whole(call).values())
    return made.getvalue()
