"""Replays the trace of a call of `verify`, by running its test up to that call.

The header `test` names the call by its property. If a test checks several properties of one name,
such as lambdas, it also has the number of the call:

    test: 'test_lock.py::test_fencing[3]::verify(<lambda>)#2'
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any, NamedTuple

import pytest

from happysim.front.discovery.property_cases import with_arguments
from happysim.front.plugin.every_order.traces import id_of
from happysim.front.plugin.property_host import PropertyHost
from happysim.spec.property import Property
from happysim.trace.file.format import Trace, TraceError

_ID = re.compile(r"(.*)::verify\((.*)\)(?:#(\d{1,9}))?", re.DOTALL)


class Call(NamedTuple):
    """The call with this `number`, from 1, among those of a test for a property called `name`."""

    name: str
    number: int

    def id_in(self, test: str) -> str:
        """Return the id of this call in the test with the id `test`."""
        return f"{test}::verify({self.name})" + (f"#{self.number}" if self.number > 1 else "")


def calling_test(name: str) -> str:
    """Return the test in `name` if that is the id of a `Call`, else ""."""
    named = _ID.fullmatch(name)
    return named[1] if named else ""


def is_of_call(trace: Trace) -> bool:
    """Return whether a call of `verify` has saved `trace`."""
    return _ID.fullmatch(trace.test) is not None


class VerifyHost(PropertyHost):
    """A `PropertyHost` for a trace that `is_of_call`.

    Each earlier call of the test may take a whole budget, so at first they pass without a search.
    The test may depend on their results, so if it then misses the call, it runs again with them.
    """

    missed = (
        "the test did not reach this call of `verify`. If the test or the property was renamed, or "
        "calls were added or removed, edit this line"
    )

    def __init__(self, trace: Trace, use: Callable[[Trace], Any]) -> None:
        super().__init__(trace, use)
        self._may_skip, self._has_skipped = True, False
        self._call: Call | None = None

    def run(self, options: str) -> Any:
        """See `PropertyHost`."""
        try:
            return super().run(options)
        except TraceError:
            if self._error is not None or not self._has_skipped:
                raise
        self._may_skip = False
        return super().run(options)

    def replay_if_saved(self, call: Call, prop: Property, by: object) -> None:
        """If the trace is of `call`, replay it on its property `prop`, and end the test.

        `by` is the strategy of the call, which may draw arguments of the scenario.
        """
        if call == self._call:
            choices = dict(getattr(by, "arguments", None) or ())
            drawn = {key: e for key, e in self.trace.arguments if e in choices.get(key, ())}
            with self.replaying():
                self.replay(with_arguments(prop, drawn) if drawn else prop)
            pytest.skip("replayed")

    def skips_search(self) -> bool:
        """Return whether a call that the trace does not name passes without a search."""
        self._has_skipped = self._may_skip
        return self._may_skip

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, items: list[Any]) -> None:
        """Keep only the trace's test."""
        named = _ID.fullmatch(self._located[2])
        if named is not None:
            self._call = Call(named[2], int(named[3] or 1))
        items[:] = [e for e in items if named and id_of(e).partition("::")[2] == named[1]][:1]
