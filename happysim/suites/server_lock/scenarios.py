"""The table of the scenarios of `server_lock`."""

from collections.abc import Callable, Sequence
from dataclasses import KW_ONLY, dataclass, field
from typing import Any

from happysim.model.choice import Faults
from happysim.suites.server_lock.contenders import Turn
from happysim.suites.server_lock.rules import NAMES, Rule, Rules
from happysim.worlds.world import World

# The seconds that stand in for a lease if there is none.
UNIT = 2
# The shortest sleep of a program beside a server, in seconds.
_BRIEF = 0.001


@dataclass(frozen=True)
class Row:
    """A scenario of `server_lock`.

    Attributes:
        name: Its name, which also selects its random runs.
        steps: The steps of all its runs, or the states of its search, in a quick suite.
        checks: Its invariants.
        plan: The turns of each contender. Of workers, only their number counts.
        spans: The sleeps of the timer, whose end is that of a run.
        needs: What the user must pass to get this scenario, or "" if that is given.
        latency: The most seconds that a request takes, unless its server has a latency of its own.
        within: Whether a run is still worth its steps.
        is_ripe: Whether its fault would now show what the scenario is for.
    """

    name: str
    steps: int
    checks: Sequence[Rule]
    plan: Sequence[Sequence[Turn]]
    spans: Sequence[float]
    faults: Faults = field(default_factory=Faults)
    _: KW_ONLY
    needs: str = ""
    latency: float = 0.0
    within: Callable[[World], bool] | None = None
    is_ripe: Callable[[World], bool] | None = None
    exhaustive: bool = False


def rows(rules: Rules, *, is_lock: bool, expiry: float | None, pauses: bool) -> list[Row]:
    """Return all scenarios, for functions that acquire and release if `is_lock`, or for workers."""
    unit, patience = expiry or UNIT, rules.patience
    # A hold is far shorter than a lease, and short enough that a waiter polls only a few times.
    beat = min(unit / 8, 0.25)
    once, waiter, latecomer = ([(wait, beat, 0.0)] for wait in (0, beat / 2, 0.6 * patience))
    twice, brief = [once * 2] * 2, [(0.0, _BRIEF, 0.0)]
    waiting, late = [once, waiter] if is_lock else [once] * 3, [once, latecomer, latecomer]
    deadline = [0 if is_lock else 3 * unit, patience, beat]
    usual = deadline if is_lock else [4 * unit]
    death = Faults(crashes=1, restarts=0, crashable=NAMES[:1] if is_lock else NAMES)
    crash, stall = Faults(crashes=1, crashable=NAMES[:2]), Faults(pauses=1, pause_max=3 * unit)
    dying: dict[str, Any] = (
        {"is_ripe": rules.first_holds} if is_lock else {"within": rules.is_worth_running}
    )

    of_lock, of_worker = ("", "worker= and holds=") if is_lock else ("acquire= and release=", "")
    of_lease = of_lock or ("" if expiry else "expiry=")
    of_pauses = "" if pauses else "pauses=True"

    unique = [rules.unique] if rules.has_token else []
    safety = [rules.exclusive, rules.monotonic] if rules.has_token else [rules.exclusive]
    after_loss = [rules.exclusive, *unique]
    if is_lock:
        after_loss.append(rules.recovers)
    elif not expiry:  # A lock that ends with its connection is lost before its worker can know.
        after_loss = unique
    progress = [*safety, rules.replaces]

    def faultless(name: str, steps: int, plan: list[list[Turn]], **options: Any) -> Row:
        """Return a scenario that allows `patience` for each turn, or for the first leader."""
        if is_lock:
            spans = [0, *[patience] * sum(map(len, plan)), beat]
            return Row(name, steps, [*safety, rules.takes_turns], plan, spans, **options)
        spans, checks = [4 * unit, patience, beat], [*safety, rules.elects]
        return Row(name, steps, checks, plan, spans, within=rules.awaits_leader, **options)

    def released(at: float, second: float) -> list[list[Turn]]:
        """Return a plan in which c1 releases `at` a time at which c2 may hold; then c3 comes."""
        return [[(0, beat, at - beat)], [(second, 3 * beat, 0)], [(at + beat, beat, 0)]]

    too_late = released(2 * unit + 1 + beat, 2 * unit + 1)
    on_time = released(unit - beat / 8, unit)
    # So that `brief` holds overlap with requests. It takes 128 of those to use up a lease.
    latency = beat / 16
    least = min(2 * _BRIEF, latency)
    return [
        faultless("two_clients", 1200, [brief] * 2, latency=least, exhaustive=True, needs=of_lock),
        Row("pauses", 1500, unique or [rules.exclusive], twice, usual, stall, needs=of_pauses),
        faultless("contention", 600, twice),
        faultless("overlapping_requests", 1000, [brief * 2, brief, brief], latency=latency),
        Row("late_release", 200, safety, too_late, usual, needs=of_lease),
        # With some latency, the lease can lapse between two requests of a release.
        Row("release_at_expiry", 800, safety, on_time, usual, latency=beat / 4, needs=of_lease),
        Row(
            "dead_holder_latecomers", 1200, progress, late, deadline, death, needs=of_lock, **dying
        ),
        Row("dead_holder", 1500, progress, waiting, deadline, death, **dying),
        Row("restarts", 1500, safety, twice, usual, crash, needs=of_worker),
        Row(
            "lost_replies", 1200, after_loss, twice, usual, Faults(drops=1), is_ripe=lambda _: True
        ),
    ]
