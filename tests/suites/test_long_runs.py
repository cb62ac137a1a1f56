"""The general suites catch bugs that need clients which overlap, roam, die or go on for long."""

from __future__ import annotations

from functools import partial
from typing import Any

import pytest

from happysim import Faults, ScenarioError, Timing, check, explore, ordered, suites
from happysim.sans_io import connect
from happysim.sim import overtime
from properties.support.samples import divide_runs
from properties.support.sizes import sized
from tests.support.compacting_servers import Raft, abd, lease, raft_log, raft_store
from tests.support.tables import slow_case

slow = pytest.mark.slow
SCENARIOS = ("3_nodes_roaming", "dead_holder", "long_run", "long_outages")


class Compacted:
    """Commits and discards each command at once, until it has taken 20."""

    def __init__(self, name: str) -> None:
        self.offset = 0

    def submit(self, command: str) -> None:
        self.offset += self.offset < 20


def compacted() -> suites.Suite:
    return suites.replicated_log(
        connect(Compacted, durable=["offset"]),
        submit="submit",
        committed=lambda node: dict(enumerate((), node.impl.offset)),
        nodes=1,
    )


class Snapshots:
    """A key-value store whose snapshot, at every eighth write, has only the key of that write."""

    def __init__(self, name: str) -> None:
        self.values: dict[str, Any] = {}
        self.writes, self.results = 0, {}

    def submit(self, operation: Any) -> None:
        if operation.kind == "write":
            self.writes += 1
            self.values = self.values if self.writes % 8 else {}
            self.values[operation.key] = operation.value
        self.results = {operation.id: self.values.get(operation.key)}


def snapshots(keys: int) -> suites.Suite:
    kind = connect(Snapshots, durable=["values", "writes"])
    return suites.linearizable_store(
        kind, submit="submit", results="impl.results", nodes=1, keys=keys
    )


BUGS = [
    slow_case(partial(lease, "anyone releases", lease=3), "mutual_exclusion[long_run]"),
    (partial(snapshots, 3), "linearizable[long_run]"),
    slow_case(partial(abd, "joins a running read"), "linearizable[3_nodes_roaming]"),
    slow_case(
        partial(abd, "one stamp for two writes", effort="thorough"), "linearizable[3_nodes_roaming]"
    ),
    slow_case(partial(raft_log, "keeps a stale log"), "logs_agree[long_outages]"),
    slow_case(
        partial(raft_store, "snapshot has no value", effort="thorough"),
        "linearizable[long_outages]",
    ),
    slow_case(partial(lease, "mixes clocks"), "never_stuck[dead_holder]"),
    slow_case(partial(lease, "restart forgets the deadline"), "never_stuck[dead_holder]"),
    slow_case(compacted, "never_stuck[long_run]"),
]


@pytest.mark.parametrize(("make", "member"), BUGS)
def test_a_planted_bug_breaks_its_member(make: Any, member: str) -> None:
    prop = make()[member]
    assert explore(prop.scenario, prop).verdicts[prop].broken


@slow
def test_a_window_that_stays_full_is_stuck(monkeypatch: pytest.MonkeyPatch) -> None:
    # Each step copies a log that keeps growing. `compacted` has an overtime of the usual length.
    monkeypatch.setattr(overtime, "_CALLS_MIN", 1000)
    prop = raft_log("window stays full")["never_stuck[long_run]"]
    assert explore(prop.scenario, prop).verdicts[prop].broken


CORRECT = {
    "a lease": partial(lease, lease=3),
    "a register": partial(snapshots, 1),
    "a long lease that is not declared": partial(lease, seconds=600),
    "a lease with drift": partial(lease, lease=3, timing=Timing(drift=0.2)),
    "a log": raft_log,
    "a log on ordered links": partial(raft_log, network=ordered()),
    "a store on a log": raft_store,
    "a quorum register": abd,
}


@pytest.mark.slow
@pytest.mark.parametrize(
    "name", [name if name == "a lease" else slow_case(name) for name in CORRECT]
)
def test_a_correct_implementation_is_not_accused(name: str) -> None:
    suite = divide_runs(CORRECT[name](), sized(16, 12))
    members = [each for each in suite if each.scenario.function.__name__ in SCENARIOS]
    assert check(suites.Suite("long", members)).unknown


def test_progress_is_left_out_with_a_note_if_a_long_run_cannot_promise_it() -> None:
    lossless = raft_log(faults=Faults(crashes=1))
    assert "drops" in lossless.left_out["progress in long_outages"]
    assert "never_stuck[long_outages]" not in [each.name for each in lossless]
    kind = connect(
        lambda name, peers, send: Raft(name, peers, send, ""),
        receive="receive",
        timeouts=["tick", "start"],
    )
    unreset = suites.replicated_log(kind, submit="submit", committed="impl.committed")
    assert "tick=" in unreset.left_out["progress in long_run"]


@pytest.mark.parametrize(
    "make", [partial(lease, lease=0), partial(lease, lease=1, expires=False), partial(snapshots, 0)]
)
def test_a_bad_lease_or_number_of_keys_is_an_error(make: Any) -> None:
    with pytest.raises(ScenarioError, match="give "):
        make()
