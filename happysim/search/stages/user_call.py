"""What `explore` and `check` do before and after their work, because user code calls them."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager

from happysim.sandbox.intercept import patched
from happysim.sandbox.loaded_sources import record_sources
from happysim.sandbox.signals import ctrl_c_passed_on
from happysim.spec.declarations.call_sites import caller_of, warn_if_dropped
from happysim.spec.verdict import Verdict


@contextmanager
def checking() -> Iterator[None]:
    """Set up a call that checks user code, and that returns its results so far after Ctrl-C."""
    record_sources()
    with ctrl_c_passed_on(), patched():
        yield


def warn_if_violation_dropped(verdicts: Iterable[Verdict]) -> None:
    """Warn if the user's code discards a violated verdict, as if it expected an exception."""
    violated = [verdict.of for verdict in verdicts if verdict.broken and not verdict.of.must_break]
    if violated:
        text = f"{violated[0].name} is violated, but the verdict is dropped; assert that it `holds`"
        warn_if_dropped(caller_of(sys._getframe(1)), text)
