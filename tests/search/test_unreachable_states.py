"""What user code does in a state that no run reaches has no effect on the verdict."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from happysim import Node, World, action, always, bfs, check, explore, message, on
from happysim.errors import DeterminismError, ScenarioError
from happysim.invariants import agreement, logs_agree, monotonic
from happysim.proofs import state_sets

FLAG = False
ALARMS = {"seen": [], "totals": SimpleNamespace(count=0)}


@message
class Append:
    index: int


@message
class Ack:
    index: int


class Backup(Node):
    copies: int = 1

    @on(Append)
    def append(self, host, sender, append):
        for _ in range(self.copies):
            host.reply(Ack(append.index))


def nothing():
    pass


def pair(on_surplus=nothing, copies=1):
    """With one copy of each `Ack`, `commit` never exceeds the log."""

    class Primary(Node):
        log: tuple[str, ...] = ()
        commit: int = 0

        @action(when=lambda self: len(self.log) < 2)
        def write(self, host):
            host.send("backup", Append(len(self.log)))
            self.log += ("x",)

        @on(Ack)
        def acknowledged(self, host, sender, ack):
            self.commit += 1
            if self.commit > len(self.log):
                on_surplus()

        def committed(self):
            return [self.log[index] for index in range(self.commit)]

        def last(self):
            return self.log[self.commit - 1] if self.commit else ""

    return World.of(Primary("primary"), Backup("backup", copies=copies))


class Panic(BaseException):
    pass


def panics():
    raise Panic


def fails():
    pytest.fail("impossible")


def sets_a_global():
    global FLAG  # noqa: PLW0603
    FLAG = True


def changes_a_global():
    ALARMS["seen"].append(1)
    ALARMS["totals"].count += 1


DEEDS = [
    (panics, None),
    (fails, None),
    (sets_a_global, DeterminismError),
    (changes_a_global, DeterminismError),
]


@pytest.mark.parametrize(
    ("invariant", "accessor"),
    [
        (logs_agree, {"committed": "committed"}),
        (agreement, {"decided": "last", "undecided": ""}),
        (monotonic, {"field": "last"}),
    ],
)
def test_an_accessor_raises_only_in_a_reachable_state(invariant, accessor):
    assert check(invariant(pair, **accessor), by=state_sets()).holds
    with pytest.raises(ScenarioError, match="IndexError"):
        check(invariant(pair, copies=2, **accessor), by=state_sets())


@pytest.mark.slow
@pytest.mark.parametrize(("deed", "error"), DEEDS)
def test_a_handler_is_rejected_only_in_a_reachable_state(deed, error):
    assert check(always(pair, on_surplus=deed)(lambda world: True), by=state_sets()).holds
    assert not FLAG
    assert {"seen": [], "totals": SimpleNamespace(count=0)} == ALARMS
    reached = always(pair, on_surplus=deed, copies=2)(lambda world: True)
    if error is None:
        assert check(reached, by=state_sets()).broken
    else:
        with pytest.raises(error):
            check(reached, by=state_sets())


def test_a_property_or_a_bound_may_panic_in_an_unreachable_state():
    def is_sane(world):
        return world["primary"].commit <= 2 or panics()

    assert check(always(pair)(is_sane), by=state_sets()).holds
    assert check(always(pair)(lambda world: True), by=state_sets(), within=is_sane).holds


@pytest.mark.parametrize("deed", [deed for deed, _ in DEEDS])
def test_reduction_may_try_a_message_in_a_state_that_it_never_meets(deed):
    class Sender(Node):
        has_sent: bool = False

        @action(when=lambda self: not self.has_sent)
        def send_either(self, host):
            host.send("receiver", host.choose([Append(0), Ack(0)]))
            self.has_sent = True

    class Receiver(Node):
        has_entry: bool = False

        @on(Append)
        def append(self, host, sender, append):
            self.has_entry = True

        @on(Ack)
        def acknowledged(self, host, sender, ack):
            if self.has_entry:
                deed()

    world = World.of(Sender("sender"), Receiver("receiver"))
    assert check(always(world)(lambda world: True), by=bfs(reduce=True)).holds


def test_a_search_without_properties_rejects_a_change_in_a_reachable_state():
    world = pair(on_surplus=sets_a_global, copies=2)
    with pytest.raises(DeterminismError, match="FLAG"):
        explore(world, by=bfs(reduce=True))
    assert not FLAG
