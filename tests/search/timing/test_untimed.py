"""The untimed search of the default strategy pauses for the timed ones, and has the prover."""

from __future__ import annotations

from dataclasses import replace

import pytest

from happysim import Node, Timing, World, action, always, explore, on, portfolio
from happysim.proofs import bounded_proof_of
from happysim.search.interleaved.interleaving import Interleaving
from happysim.spec.budget import Budget
from tests.models.resending import Disk, Store, Writer, confirmed_is_stored
from tests.support.kernels import one_kernel

pytestmark = one_kernel

EARLY = replace(portfolio(workers=1), head_start=50)


class TimedWriter(Writer):
    def on_start(self, host):
        host.set_timer("again", seconds=1)

    @on.timer("again")
    def again(self, host):
        host.send("disk", Store(self.written))
        host.set_timer("again", seconds=1)


class LateReader(Node):
    count: int = 0
    is_late: bool = False

    @action(when=lambda self: self.count < 30)
    def add(self, host):
        self.count += 1
        self.is_late = self.count == 30 and host.now_seconds > 1e12


def writing(most, has_reader=False):
    readers = [LateReader("reader")] if has_reader else []
    return World.of(TimedWriter("writer", most=most), Disk("disk"), *readers, timing=Timing())


def searched(*properties):
    return explore(properties[0].scenario, *properties, by=EARLY, budget=Budget(0.1))


def test_a_timing_loses_no_proof_that_needs_none():
    prop = always(writing, most=2)(confirmed_is_stored)
    verdict = searched(prop)[prop]
    assert verdict.exhaustive
    assert "this does not depend on the timing" in verdict.notes


@pytest.mark.slow
def test_an_endless_model_gets_one_untimed_search_and_a_proof_within_a_bound(monkeypatch):
    started = []
    turns = Interleaving.turns
    monkeypatch.setattr(Interleaving, "turns", lambda loop: started.append(loop) or turns(loop))
    prop = always(writing, most=None)(confirmed_is_stored)
    unwritten = always(prop.scenario)(lambda world: world["disk"].value == 0)
    report = searched(prop, unwritten)
    assert "`written`" in bounded_proof_of(report[prop]).text
    assert report[unwritten].notes[0] == "found by the untimed search, and then given times"
    assert len(started) == 1


def test_a_property_that_reads_the_time_leaves_the_others_their_proof():
    prop = always(writing, most=2)(confirmed_is_stored)
    of_time = always(prop.scenario)(lambda world: world.now >= 0)
    report = searched(prop, of_time)
    assert report[prop].exhaustive
    assert "only sampled, because it reads the" in report[of_time].reason


def test_the_prover_proves_nothing_past_a_handler_that_reads_its_clock():
    prop = always(writing, most=1, has_reader=True)(lambda world: not world["reader"].is_late)
    assert not searched(prop)[prop].holds
