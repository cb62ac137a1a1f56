"""`verify` under pytest: each property of a call is checked like a test item of its own."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import closing
from dataclasses import replace
from typing import Any

import pytest

from happysim.front.plugin.every_order.replay_host import host_of
from happysim.front.plugin.keys import CACHED, CUT_MEMBER, ROW, SKIPPED_MEMBER, WHY_SEARCHED
from happysim.front.plugin.property_check import PropertyFailure, check_test
from happysim.front.plugin.property_host import origin_in
from happysim.front.plugin.shared_searches import SharedSearches
from happysim.front.plugin.verified_rows import RunningTest
from happysim.front.plugin.verify_host import Call, VerifyHost
from happysim.front.reporting.trace_commands import Origin
from happysim.front.verification import Verified, joined, verdict_with_notes
from happysim.spec.property import Property
from happysim.spec.suite import is_of_suite
from happysim.spec.verdict import placeholder
from happysim.trace.file.record import supplied_by_test


class _Member:
    """A property of a call in the test `test`, with the interface of a `CheckedTest`."""

    variant: frozenset[str] = frozenset()
    has_own_fixtures, has_borrowed_values = True, False

    def __init__(self, test: pytest.Item, prop: Property, call: Call) -> None:
        self.test, self.prop, self.call = test, prop, call
        self.config, self.path, self.module = test.config, test.path, getattr(test, "module", None)
        self.name, self.nodeid = call.id_in(test.name), call.id_in(test.nodeid)
        self.stash = pytest.Stash()
        self.arguments: dict[str, Any] = {}
        self.fixturenames: list[str] = []
        self.user_properties: list[tuple[str, object]] = []

    @property
    def origin(self) -> Origin:
        """What a replay needs to reach this call."""
        if not isinstance(self.test, pytest.Function):  # It may be a doctest.
            return Origin(self.config.invocation_params.dir)
        origin = origin_in(self.test)
        return origin._replace(test=self.call.id_in(origin.test))

    @property
    def was_spared(self) -> bool:
        """Whether it was skipped, because another member of its suite fails the call."""
        return any(name in (CUT_MEMBER, SKIPPED_MEMBER) for name, _ in self.user_properties)

    def iter_markers(self, name: str) -> Iterator[pytest.Mark]:
        """Yield no marks, because pytest applies those of the test itself."""
        return iter(())


def verify_in_test(
    running: RunningTest, properties: list[Property], options: Mapping[str, Any]
) -> Verified:
    """Check `properties` for a call in a `running` test. `options` are the keywords of `verify`."""
    __tracebackhide__ = True
    test = running.item
    members = [_member(test, prop, running.counts) for prop in properties]
    if isinstance(host := host_of(test.config), VerifyHost):
        for member in members:
            host.replay_if_saved(member.call, member.prop, options.get("by"))
        if host.skips_search():
            return Verified([placeholder(prop) for prop in properties])
    searches = SharedSearches(test.session, members, options)
    verdicts, failures = [], []
    error = None
    with closing(searches.runner):
        for member in members:
            row: dict[str, Any] = {"outcome": "failed", "happysim_row": ""}
            running.rows.append(row)
            try:
                verdicts.append(verdict_with_notes(member.prop, check_test(member, searches)))
                row["outcome"] = "passed"
            except PropertyFailure as failure:
                failures.append(str(failure))
                error = error or failure.error
            except pytest.skip.Exception:
                if not member.was_spared:
                    raise
                row["outcome"] = "skipped"
                continue
            finally:
                row["user_properties"] = member.user_properties
            row["happysim_row"] = member.stash[ROW]
            row["happysim_why_searched"] = member.stash.get(WHY_SEARCHED, "")
            # JUnit has one entry for the whole test.
            test.user_properties += [
                (f"{member.prop.name}.{name}", value)
                for name, value in member.user_properties
                if name in ("outcome", "proved_while", CACHED)
            ]
    if error is not None:
        raise type(error)(joined(failures))
    return Verified(verdicts, joined(failures))


def _member(test: pytest.Item, prop: Property, counts: dict[str, int]) -> _Member:
    counts[prop.name] = counts.get(prop.name, 0) + 1
    if prop.scenario.arguments and not is_of_suite(prop.scenario):
        # They may come from fixtures, and a fix may change them.
        scenario = supplied_by_test(prop.scenario, dict(prop.scenario.arguments))
        prop = replace(prop, scenario=scenario)
    return _Member(test, prop, Call(prop.name, counts[prop.name]))
