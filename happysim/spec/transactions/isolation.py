"""Checks transactions against an isolation level.

The level holds if the dependency graph has no cycle that it forbids. The reads determine most
edges. If they leave the order of some writes open, the possible orders are tried. One without such
a cycle is enough, and if every order has one, the level is violated.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from happysim.content.garbage_collection import without_collecting
from happysim.spec.linearizability.limits import LimitReached, Limits
from happysim.spec.transactions.anomaly import Anomaly
from happysim.spec.transactions.cycles import CycleFinder, Step, Times
from happysim.spec.transactions.dependencies import Choice, Dependencies
from happysim.spec.transactions.explanation import explained
from happysim.spec.transactions.guessed_order import guessed_positions
from happysim.spec.transactions.level import LEVELS, Level, Order, Rules, bounds_of
from happysim.spec.transactions.observed import Observed
from happysim.spec.transactions.transaction import COMMITTED, Transaction, checked
from happysim.worlds.client_history.events import HistoryError

_BUDGET = 100  # orders of writes that are tried by default


@dataclass(frozen=True, slots=True)
class Isolation:
    """The result of `isolation`. Exactly one of `holds`, `broken` and `unknown` is true.

    Attributes:
        level: The isolation level that was checked.
        anomalies: The anomalies that violate it, the worst first. Each has a `name`, the indexes of
            its `transactions`, and an `explanation`.
        levels: The main levels that are known to hold. After a violation, these are weaker ones.
        order: If the transactions are serializable, their indexes in an equivalent serial order.
        explanation: The verdict in words, with each cycle of dependencies drawn.
    """

    level: str
    anomalies: tuple[Anomaly, ...]
    levels: tuple[str, ...]
    order: tuple[int, ...]
    explanation: str

    @property
    def holds(self) -> bool:
        """Whether the transactions satisfy the level."""
        return self.level in self.levels

    @property
    def broken(self) -> bool:
        """Whether an anomaly violates the level."""
        return bool(self.anomalies)

    @property
    def unknown(self) -> bool:
        """Whether a limit was reached, or the level cannot be decided for this history."""
        return not self.holds and not self.broken

    def __bool__(self) -> bool:
        raise TypeError(
            "an Isolation has three possible outcomes, so it is neither true nor false; "
            "use `.holds`, `.broken` or `.unknown`"
        )


def isolation(
    transactions: Iterable[Transaction],
    level: str = "serializable",
    budget: int | None = _BUDGET,
    *,
    seconds: float | None = None,
    memory_mib: float | None = None,
) -> Isolation:
    """Check recorded transactions against an isolation level, by Elle's method of finding cycles.

    Args:
        transactions: `Transaction` objects, or tuples with the same fields.
        level: "read uncommitted", "read committed", "repeatable read", "snapshot isolation",
            "serializable" or "strict serializable", with spaces or hyphens. The prefix "strong"
            adds real-time order, and "strong session" the order of each client. Elle's other
            names, such as "read atomic", are accepted too: they hold if a stronger level holds,
            are violated if read committed is, and are otherwise unknown.
        budget: How many write orders to try if the reads leave the order open. None is no limit.
        seconds: A limit on wall-clock time.
        memory_mib: A limit on the memory of this process.

    Returns:
        The verdict, which is unknown if a limit was reached.

    Raises:
        HistoryError: If a transaction is malformed, the level is unknown, or a read is ambiguous
            because two transactions wrote the same value to its key.
    """
    name, weaker, stronger = bounds_of(level)
    if budget is not None and budget < 0:
        raise HistoryError(f"a budget is a number of orders, not {budget}; None is no limit")
    limits = Limits(None, seconds, memory_mib)
    try:
        with without_collecting():
            history = checked(limits.each(transactions))
            if stronger.order is Order.REAL:
                _check_times(history, stronger)
            seen = Observed(history, limits, dirty=stronger.rules is Rules.WRITES)
            found = _check_level(seen, stronger, budget, limits)
            if weaker is stronger:
                return found
            return _between(
                name, found, found if found.holds else _check_level(seen, weaker, budget, limits)
            )
    except LimitReached:
        return Isolation(name, (), (), (), f"unknown: {limits.over()}")


def _between(name: str, stronger: Isolation, weaker: Isolation) -> Isolation:
    """Decide the level `name` from the results for a `stronger` and a `weaker` level."""
    if stronger.holds:
        text = f"{name}, because {stronger.level} holds"
        return Isolation(name, (), (*stronger.levels, name), stronger.order, text)
    if weaker.broken:
        return _broken(name, weaker.anomalies, [])
    verdict = stronger.explanation.partition("\n")[0]
    text = f"unknown: {name} is only decided if {stronger.level} holds or {weaker.level} does not"
    return Isolation(name, (), weaker.levels, (), f"{text}; the history is {verdict}")


def _check_level(seen: Observed, asked: Level, budget: int | None, limits: Limits) -> Isolation:
    if seen.anomalies:
        return _broken(asked.name, seen.anomalies, [])
    found = _search(seen, asked, budget, limits)
    if found.holds:
        order = found.order if asked.rules is Rules.SERIAL else ()
        happened = tuple(each for each in order if seen.happened[each])
        levels = tuple(dict.fromkeys((*_implied([asked]), asked.name)))
        return Isolation(asked.name, (), levels, happened, asked.name)
    if found.anomaly is None:
        why = (
            "unknown: the reads leave the order of some writes open, and the budget of "
            f"{budget} orders ran out; give a larger one, or let transactions read what they write"
        )
        return Isolation(asked.name, (), (), (), why)
    # Report the worst anomaly, which is the one that violates the weakest level.
    held: list[Level] = []
    for weaker in asked.weaker:
        other = _search(seen, weaker, budget, limits)
        if other.anomaly is not None:
            return _broken(asked.name, (other.anomaly,), held)
        if other.holds and weaker in LEVELS:
            held.append(weaker)
    return _broken(asked.name, (found.anomaly,), held)


def _broken(name: str, anomalies: tuple[Anomaly, ...], held: list[Level]) -> Isolation:
    text = [f"not {name}: {anomalies[0].name}"]
    for each in anomalies:
        if each is not anomalies[0]:
            text.append(each.name)
        text.append(each.explanation if "\n" in each.explanation else f"  {each.explanation}")
    levels = _implied(held)
    if levels:
        most = [each.name for each in held if not any(other > each for other in held)]
        text.append(f"The history does satisfy {' and '.join(most)}.")
    return Isolation(name, anomalies, levels, (), "\n".join(text))


def _implied(held: list[Level]) -> tuple[str, ...]:
    """Return the names of the levels that the levels `held` imply."""
    return tuple(
        each.name for each in LEVELS if any(other is each or other > each for other in held)
    )


def _check_times(history: list[Transaction], asked: Level) -> None:
    for number, each in enumerate(history):
        if each.status == COMMITTED and each.invoked is None:
            raise HistoryError(
                f"transaction {number} has no times, and {asked.name} depends on them; give "
                'invoked and returned, or ask for "serializable"'
            )


@dataclass(frozen=True, slots=True)
class _Found:
    """The result of a search: a valid order of the transactions, or an anomaly, or neither."""

    holds: bool
    order: tuple[int, ...] = ()
    anomaly: Anomaly | None = None


def _search(seen: Observed, level: Level, budget: int | None, limits: Limits) -> _Found:
    """Search for an order of the writes in `seen` under which no cycle violates `level`.

    `budget` is the most orders to try, or None for no limit.
    """
    if seen.unrepeatable is not None and level.rules >= Rules.SNAPSHOT:
        return _Found(False, anomaly=seen.unrepeatable)
    limits.check()
    known = Dependencies(seen, level)
    limits.check()
    times = Times(seen.transactions, level.order is Order.REAL)
    is_snapshot = level.rules is Rules.SNAPSHOT
    graph = CycleFinder(known.edges, times, is_snapshot)
    order, left = graph.topological_sort()
    limits.check()
    if left:
        return _Found(False, anomaly=explained(seen, graph.cycle(left)))
    if not known.blocks:
        return _Found(True, tuple(order))
    places = guessed_positions(seen, limits)
    cycle: list[Step] = []
    waiting: list[tuple[Choice, ...]] = [()]
    while waiting:
        limits.check()
        if budget is not None:
            if not budget:
                return _Found(False)
            budget -= 1
        choices = waiting.pop()
        if (
            choices
            and CycleFinder(known.with_order(choices), times, is_snapshot).topological_sort()[1]
        ):
            continue
        graph = CycleFinder(known.with_order(choices, places), times, is_snapshot)
        order, left = graph.topological_sort()
        if not left:
            return _Found(True, tuple(order))
        found = graph.cycle(left)
        cycle = cycle or found
        # Any order without this cycle must reverse one of these choices.
        for key, before, after in known.choices_of(found):
            if (key, before, after) not in choices:
                waiting.append((*choices, (key, after, before)))
                choices = (*choices, (key, before, after))
    return _Found(False, anomaly=explained(seen, cycle))
