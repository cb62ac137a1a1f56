"""Chooses the cases of a suite that `make test` runs."""

from __future__ import annotations

import pytest

from happysim.suites import Suite


def slow_except(suite: Suite, *cases: str) -> Suite:
    """Return `suite` with its properties marked `slow` for pytest, except in the named `cases`."""
    quick = {each.name: each for each in suite if each.name.partition("[")[2][:-1] in cases}
    missing = set(cases) - {name.partition("[")[2][:-1] for name in quick}
    if missing:
        raise ValueError(f"{suite} has no cases named {sorted(missing)}")
    marked = suite.marked(pytest.mark.slow)
    return Suite(suite.name, (quick.get(each.name, each) for each in marked))
