"""A trace is replayed under the rules of an older release only if those fit it better."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from happysim import always
from happysim.trace import legacy_replays
from tests.support.nodes import chain

FINE = always(chain)(lambda world: True)


def replayed(missing=0, exact=False, broken=False):
    run = SimpleNamespace(worlds=[FINE.scenario.worlds[""]], wrong="a violation")
    return SimpleNamespace(missing=("step",) * missing, exact=exact, broken=broken, run=run)


@pytest.mark.parametrize(
    ("rule", "today", "older", "is_preferred"),
    [
        ("with_old_pace", replayed(exact=True), replayed(exact=True, broken=True), False),
        ("with_old_pace", replayed(2), replayed(1), True),
        ("with_old_pace", replayed(1), replayed(2, broken=True), False),
        ("with_old_pace", replayed(1), replayed(1, broken=True), True),
        ("with_old_pace", replayed(1), replayed(1), False),
        ("with_old_names", replayed(1), replayed(exact=True), True),
        ("by_hash", replayed(2), replayed(1), False),
        ("by_hash", replayed(2), replayed(exact=True), True),
        ("with_old_clocks", replayed(), replayed(exact=True), True),
        ("with_old_clocks", replayed(2), replayed(1), True),
        ("with_old_clocks", replayed(1), replayed(1, broken=True), False),
    ],
)
def test_the_closer_replay_wins(rule, today, older, is_preferred, monkeypatch):
    monkeypatch.setattr(legacy_replays, "holds_snapshots", lambda run: False)
    for name in ("with_old_names", "with_old_pace", "by_hash", "with_old_clocks"):
        monkeypatch.setattr(legacy_replays, name, lambda prop, trace: None)
    monkeypatch.setattr(legacy_replays, rule, lambda prop, trace: "the older property")
    best = legacy_replays.follow_under_best_rules(
        None, FINE, lambda trace, prop: today if prop is FINE else older
    )
    assert best is (older if is_preferred else today)
