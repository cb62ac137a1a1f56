"""Buggy variants of `bad_nodes.py` and `bad_clocks.py`, each of which exactly one fault exposes.

Properties with a deadline are checked only in virtual time, because a counterexample without a
clock need not show the violation.
"""

from __future__ import annotations

from happysim import Host, World, bounded, must_break, on, simulated
from happysim.sim.simulated_strategy import Simulated
from properties.support.sizes import slow
from tests.models import bad_clocks, bad_nodes
from tests.models.bad_clocks import LEASE, MARGIN, SILENCE, Author, Buffer, Holder, Lent, Watcher
from tests.models.bad_nodes import SECOND, Append, Asker, Log, Question

# -- a lease ---------------------------------------------------------------------------------------


class TrustsItsTimer(Holder):
    """Relies on a timer instead of its clock, but after a pause, queued reads are handled first."""

    holds: bool = False

    def has_lease(self, host: Host) -> bool:
        return self.holds

    @on(Lent)
    def lent(self, host: Host, sender: str, lent: Lent) -> None:
        self.holds = True
        host.set_timer("over", seconds=(self.end_of(lent) - host.now) / SECOND)
        Holder.lent(self, host, sender, lent)

    @on.timer("over")
    def over(self, host: Host) -> None:
        self.holds = False


class ReadsTheLendersClock(Holder):
    """Compares the lender's expiry time with its own clock, assuming that clocks agree."""

    def end_of(self, lent: Lent) -> int:
        return lent.until - MARGIN


class KeepsAFixedMargin(Holder):
    """Uses a fixed safety margin, although drift grows with the length of the lease."""

    def end_of(self, lent: Lent) -> int:
        return lent.asked + LEASE - 6 * SECOND // 10


# -- timestamps ------------------------------------------------------------------------------------


class BreaksTiesOnly(Author):
    """Orders timestamps with the same time, but assumes that the clock never goes back."""

    def stamp(self, now: int) -> None:
        self.count = self.count + 1 if now == self.time else 0
        self.time = now


# -- a buffer --------------------------------------------------------------------------------------


class FlushesByTheClock(Buffer):
    """Flushes only after a second on its clock, however many entries arrive."""

    def is_much(self) -> bool:
        return False


# -- a failure detector ----------------------------------------------------------------------------


class ReadsTimeoutsOffTheClock(Watcher):
    """Suspects peers after a single check of the clock."""

    def is_silent(self, name: str, now: int) -> bool:
        return now - self.heard[name] > SILENCE


# -- questions -------------------------------------------------------------------------------------


class AsksAllAgain(Asker):
    """Resends every unanswered question each time, which overloads a slow server."""

    def ask(self, host: Host) -> None:
        for number in range(1, self.number + 1):
            if number not in self.answered:
                host.send("n2", Question(number))


# -- a log -----------------------------------------------------------------------------------------


class SyncsEachEntry(Log):
    """Syncs each entry separately, and so cannot keep up on a slow disk."""

    @on(Append)
    def append(self, host: Host, sender: str, entry: Append) -> None:
        Log.append(self, host, sender, entry)
        self.store(host)


class KeepsItInMemory(Log):
    log: list[int] = []


# -- as properties ---------------------------------------------------------------------------------


def under(fault: str) -> Simulated:
    """Return the policy that simulates `fault` of the menu."""
    return simulated(1, runs=5, until=bad_nodes.UNTIL, faults=bad_nodes.MENU[fault])


@bounded(by=under("pause"))
def a_timer_is_trusted() -> World:
    return bad_clocks.reading(holder=TrustsItsTimer)


@bounded(by=under("clock offset"))
def clocks_are_to_agree() -> World:
    return bad_clocks.reading(holder=ReadsTheLendersClock)


@bounded(by=under("clock drift"))
def a_margin_is_fixed() -> World:
    return bad_clocks.reading(holder=KeepsAFixedMargin)


@bounded(by=under("clock jumps back"))
def time_is_to_go_on() -> World:
    return bad_clocks.stamping(author=BreaksTiesOnly)


@bounded(by=under("clock stops"))
def time_is_to_pass() -> World:
    return bad_clocks.buffering(buffer=FlushesByTheClock)


@bounded(by=under("clock jumps ahead"))
def one_look_is_enough() -> World:
    return bad_clocks.watching(watcher=ReadsTimeoutsOffTheClock)


@bounded(by=under("slow node"))
def all_is_asked_again() -> World:
    return bad_nodes.asking(asker=AsksAllAgain)


@bounded(by=under("slow disk"))
def each_entry_is_synced() -> World:
    return bad_nodes.logging(log=SyncsEachEntry)


@bounded(by=under("crash"))
def a_log_is_in_memory() -> World:
    return bad_nodes.logging(log=KeepsItInMemory)


a_read_is_stale_after_a_pause = must_break(bad_clocks.no_read_is_stale.over(a_timer_is_trusted))
a_read_is_stale_by_another_clock = slow(
    must_break(bad_clocks.no_read_is_stale.over(clocks_are_to_agree))
)
a_read_is_stale_by_a_slow_clock = must_break(bad_clocks.no_read_is_stale.over(a_margin_is_fixed))
a_write_is_lost_to_the_past = must_break(bad_clocks.the_last_write_wins.over(time_is_to_go_on))
a_buffer_is_never_emptied = must_break(bad_clocks.no_buffer_grows_too_large.over(time_is_to_pass))
all_are_suspected_at_once = must_break(
    bad_clocks.no_live_node_is_suspected.over(one_look_is_enough)
)
a_slow_node_is_overloaded = slow(
    must_break(bad_nodes.questions_are_eventually_answered.over(all_is_asked_again))
)
a_slow_disk_falls_behind = must_break(
    bad_nodes.entries_are_eventually_stored.over(each_entry_is_synced)
)
a_log_is_lost_in_a_crash = must_break(
    bad_nodes.what_is_acknowledged_is_in_the_log.over(a_log_is_in_memory)
)
