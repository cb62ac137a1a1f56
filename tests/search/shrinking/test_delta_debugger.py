"""The first passes of the shrinker on a long run."""

from __future__ import annotations

import pytest

from happysim import Broken, Node, World, action, always, message, on
from happysim.search.schedule import follow
from happysim.search.shrinking import delta_debugger
from happysim.search.shrinking.deadline import Deadline
from happysim.search.shrinking.delta_debugger import DeltaDebugger


@message
class Ticket:
    number: int


class Office(Node):
    issued: int = 0

    @on(Ticket)
    def issue(self, host, sender, request):
        self.issued += 1
        host.reply(Ticket(self.issued))


class Customer(Node):
    is_served: bool = False

    @action
    def ask(self, host):
        host.send("office", Ticket(0))

    @on(Ticket)
    def take(self, host, sender, ticket):
        self.is_served = True


@always(lambda: World.of(Office("office"), Customer("a"), Customer("b")))
def b_waits(world):
    return not world["b"].is_served


@pytest.mark.parametrize(("very_long", "steps", "number"), [(5, 3, 1), (6, 6, 2)])
def test_a_very_long_run_loses_a_process_although_later_messages_change(
    very_long, steps, number, monkeypatch
):
    monkeypatch.setattr(delta_debugger, "_VERY_LONG", very_long)
    schedule = []
    for ticket, name in enumerate("ab", 1):
        schedule += [f"act {name} ask", f"deliver {name} -> office Ticket(number=0)"]
        schedule += [f"deliver office -> {name} Ticket(number={ticket})"]
    run = follow(b_waits.scenario.worlds[""], schedule, b_waits)
    debugger = DeltaDebugger(Broken(b_waits, schedule=run.schedule), None, 1000, Deadline(None))
    debugger.shorten()
    assert len(debugger.best.schedule) == steps
    assert debugger.best.schedule[-1].what == f"Ticket(number={number})"
    assert (debugger.similar, debugger.is_shortened) == (False, True)
