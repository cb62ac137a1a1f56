"""Counts how far the checked tests were searched, for pytest's summary."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator
from typing import Any

import pytest

from happysim.front.pytest_plugin import MARK

EXHAUSTIVE, SAMPLED, UNSUPPORTED = "exhaustive", "sampled", "unsupported"
_REASON = f"{MARK}_reason"
# Without -v, the reasons of up to so many tests are listed.
_LISTED_MAX = 5


def record(item: pytest.Item, kind: str, reason: str) -> None:
    """Put a result into the report of `item`, which xdist and JUnit files pass on."""
    item.user_properties.append((MARK, kind))
    if reason:
        item.user_properties.append((_REASON, str(reason)))


def summary(reports: Iterable[Any], assumed: dict[str, Any], is_verbose: bool) -> Iterator[str]:
    """Yield the lines for `reports`. `assumed` are the options of the flag, if it is set."""
    counts, reasons = Counter[str](), []
    for report in reports:
        said = dict(report.user_properties)
        counts[said.get(MARK) or report.outcome] += 1
        if _REASON in said:
            reasons.append(f"{report.nodeid}: {said[MARK]}: {said[_REASON].splitlines()[0]}")
    if not assumed and not reasons:
        return
    parts = [f"{counts[kind]} {kind}" for kind in (EXHAUSTIVE, SAMPLED, UNSUPPORTED)]
    parts += [f"{counts['failed']} failed"] * bool(counts["failed"])
    is_listed = is_verbose or len(reasons) <= _LISTED_MAX
    yield f"every order: {', '.join(parts)}{'' if is_listed else '; -v lists the reasons'}"
    if assumed:
        options = ", ".join(f"{name}={value!r}" for name, value in assumed.items())
        yield f"tests without the mark assumed {options}; --every-order-option changes that"
    if is_listed:
        yield from sorted(reasons)
