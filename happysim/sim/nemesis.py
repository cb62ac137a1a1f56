"""The nemesis, which injects faults at fixed times or at random intervals."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from math import inf
from typing import Any

from happysim.content.as_code import print_as_code
from happysim.content.prng import Random
from happysim.content.random_streams import floats
from happysim.content.wrong_calls import explained
from happysim.errors import ScenarioError
from happysim.model.faults import Faults
from happysim.model.latency import exponential
from happysim.model.program_form import FILE_CHANGES
from happysim.model.program_node import is_program
from happysim.sim.faults import End, Fault, FaultTarget, aimed
from happysim.sim.faults.early_crashes import EarlyCrashes
from happysim.sim.runtime.cluster import optional
from happysim.sim.runtime.event_queue import ns_of, seconds_text
from happysim.sim.runtime.node import LiveNode


@dataclass(frozen=True)
class At:
    """A fault that is injected at a fixed time. See `at`."""

    seconds: float
    fault: Fault
    lasting: float | None = None

    happysim_maker, _repr_pretty_ = "at", print_as_code

    def __post_init__(self) -> None:
        _check_seconds(self.seconds, "at")
        _check_fault(self.fault, "at")
        if self.lasting is not None:
            _check_seconds(self.lasting, "at(lasting=...)")


@dataclass(frozen=True)
class Randomly:
    """A fault that is injected repeatedly at random times. See `randomly`."""

    fault: Fault
    every: float
    lasting: float | None = None
    at_work: bool = False
    in_turn: bool = False
    # A swarm sets these from the world's fault budgets.
    times_max: float = field(default=inf, kw_only=True, repr=False)
    lasting_max_ns: float = field(default=inf, kw_only=True, repr=False)
    # A suite sets this to the seconds that its cluster needs to start. They have no such fault.
    after: float = field(default=0.0, kw_only=True, repr=False)

    def __post_init__(self) -> None:
        _check_fault(self.fault, "randomly")
        for name in ("every", "lasting"):
            seconds = getattr(self, name)
            if seconds is not None:
                _check_seconds(seconds, f"randomly({name}=...)")
        if not self.every:
            raise ScenarioError("randomly(every=0): give a mean time between faults, in seconds")


@explained
def at(seconds: float, fault: Fault, lasting: float | None = None) -> At | Randomly:
    """Schedule a fault at a fixed virtual time: `at(5.0, Crash("n1"), lasting=2.0)`.

    Pass the result in `faults=` of a simulation. Faults end independently: a node that several
    faults keep down or paused recovers when the last one ends. Shrinking may remove this fault, but
    never moves it.

    Args:
        seconds: When the fault starts, in seconds since the start of the run. It must not be later
            than `until`.
        fault: The fault to inject.
        lasting: Its duration in seconds. If None, it never ends.

    Raises:
        ScenarioError: If a time is negative or not finite, or `fault` is not a fault.
    """
    return At(seconds, fault, lasting)


@explained
def randomly(
    fault: Fault,
    *,
    every: float,
    lasting: float | None = None,
    at_work: bool = False,
    in_turn: bool = False,
) -> At | Randomly:
    """Inject a fault repeatedly at random times, like a Jepsen nemesis.

    Pass the result in `faults=` of a simulation: `randomly(Crash(down_max=2), every=10,
    lasting=3)`. Names that the fault leaves out are drawn each time. Shrinking may move a built-in
    fault earlier and shorten it.

    Args:
        fault: The fault to inject.
        every: The mean seconds between two faults, exponentially distributed.
        lasting: The mean duration in seconds, exponentially distributed. If None, the faults never
            end.
        at_work: If true, each fault waits for the next step of a node and hits that node right
            after it. So its messages have just been sent, and busy nodes are hit more often.
        in_turn: If true, only one is active at a time, and `every` counts from the end of the
            previous one.

    Raises:
        ScenarioError: If a time is negative or not finite, `every` is 0, or `fault` is not a fault.
    """
    return Randomly(fault, every, lasting, at_work, in_turn)


def plans_of(faults: object, until: float = float("inf")) -> tuple[At | Randomly, ...]:
    """Validate the `faults=` argument for a run of `until` seconds, and return it as a tuple.

    Raises `ScenarioError` if it is not an iterable of plans, or a fault starts after the end.
    """
    if isinstance(faults, Faults):
        raise ScenarioError(
            "faults=Faults(...) is for World.of, and limits a search; a simulation takes times, as "
            'in faults=[at(1.0, Crash("a"))] or faults=[randomly(Crash(), every=5)]'
        )
    # Make a tuple, because a generator can be iterated only once.
    plans = tuple(faults) if isinstance(faults, Iterable) else (faults,)
    for plan in plans:
        if not isinstance(plan, At | Randomly):
            raise ScenarioError(
                f"faults=[{plan!r}]: write at(seconds, fault), or randomly(fault, every=...)"
            )
        if isinstance(plan, At) and plan.seconds > until:
            raise ScenarioError(
                f"at({plan.seconds}, {plan.fault}): faults begin within until={until} seconds, so "
                "this one never would; give an earlier time, or a longer run"
            )
    if not isinstance(faults, Iterable):
        raise ScenarioError(f"faults={faults!r}: give a list, faults=[...]")
    return plans


def is_built_in(fault: Fault) -> bool:
    """Return whether happysim defines `fault`. A user-defined fault may depend on the time."""
    return type(fault).__module__.startswith("happysim.")


def _may_interrupt(plan: Randomly, live: LiveNode) -> bool:
    """Return whether `plan` can crash the node `live` inside a handler, to any effect.

    That needs durable fields, or a budget for partial broadcasts. A program crashes inside a step
    only in a second search.
    """
    fault: Any = plan.fault
    if not getattr(fault, "interrupts", False):
        return False
    process = live.original_process
    if is_program(live.kind) and FILE_CHANGES not in process.site.finer_options:
        return False
    has_disk = any(each.disk.names for each in process.versions)
    is_exposed = has_disk or process.faults.partial_sends > 0
    return is_exposed and fault.node in ("", live.name)


def _check_fault(fault: object, what: str) -> None:
    if isinstance(fault, type):
        raise ScenarioError(f"{what}: {fault.__name__} is a class; write {fault.__name__}(...)")
    if not hasattr(fault, "begin"):
        raise ScenarioError(f'{what}: {fault!r} is not a fault; write one such as Crash("n1")')
    if not (hasattr(fault, "check") and hasattr(fault, "drawn")):
        raise ScenarioError(f"{what}: derive {type(fault).__name__} from happysim.Fault")


def _check_seconds(seconds: object, what: str) -> None:
    number = isinstance(seconds, int | float) and not isinstance(seconds, bool)
    if not number or not 0 <= seconds < float("inf"):  # type: ignore[operator]
        raise ScenarioError(
            f"{what}: {seconds!r} is not a valid time; give a finite number of seconds"
        )


# A fault, its random stream, its duration, and with `in_turn` the call that plans the next.
_Waiting = tuple[Fault, Random, int | None, Callable[[], None] | None]


class Nemesis:
    """Injects the faults of one run. `active` holds those that have begun and not ended."""

    def __init__(self, target: FaultTarget, plans: Sequence[At | Randomly], seed: int) -> None:
        self._target, self._event_queue = target, target.event_queue
        self.active: list[tuple[Fault, End]] = []
        self.count = 0
        self._stopped = False
        # Faults that wait for the next step of a node, in order.
        self._waiting: list[_Waiting] = []
        self.watches_steps = any(isinstance(each, Randomly) and each.at_work for each in plans)
        self._early = EarlyCrashes(target, Random(seed, "crashes inside handlers"))
        # The classes of the faults whose length is bounded, so that they end even after `stop`.
        self._always_end = {type(e.fault) for e in plans if getattr(e, "lasting_max_ns", inf) < inf}
        for plan in plans:
            plan.fault.check(target)
        for number, plan in enumerate(plans):
            stream = f"fault {number}"
            random = Random(seed, stream)
            if isinstance(plan, At):
                lasting = None if plan.lasting is None else ns_of(plan.lasting)
                time = ns_of(plan.seconds)
                if time < self._event_queue.now:
                    raise ScenarioError(
                        f"at({plan.seconds}): it is already {seconds_text(self._event_queue.now)} s"
                    )
                self._event_queue.at(time, self._begin, plan.fault, random, lasting)
            else:
                draw = floats(seed, stream)
                gap = exponential(plan.every).sampler(draw)
                duration = None if plan.lasting is None else exponential(plan.lasting).sampler(draw)
                after = ns_of(plan.after)
                self._plan(after + gap(), plan, (gap, duration), random, after)

    def _plan(self, wait: int, plan: Randomly, draws: Any, random: Random, rest: int = 0) -> None:
        """Schedule the next fault of `plan` in `wait` nanoseconds.

        A crash may be moved earlier, into a handler, but not into the first `rest` nanoseconds.
        `draws` are two functions that draw the gap between faults and their duration.
        """
        if not plan.times_max:
            return
        now = self._event_queue.now
        again: Callable[[], None] = partial(self._inject_and_reschedule, plan, draws, random)
        nodes = [live for live in self._target.nodes if _may_interrupt(plan, live)]
        if nodes and not self._stopped:
            again = self._early.offer(plan.fault, nodes, now + rest, again)
        self._event_queue.at(now + wait, optional, again)

    def _inject_and_reschedule(
        self, plan: Randomly, draws: Any, random: Random, early: Fault | None = None
    ) -> None:
        """Inject the fault of `plan` that is due, and schedule the next.

        If `early` is given, it is that fault: a crash that has just happened inside a handler.
        `draws` are two functions that draw the gap between faults and their duration.
        """
        gap, duration = draws
        lasting = None if duration is None else duration()
        if self._stopped:
            return
        if lasting is not None and plan.lasting_max_ns < inf:
            lasting = int(min(lasting, plan.lasting_max_ns))
        if plan.times_max < inf:
            plan = replace(plan, times_max=plan.times_max - 1)
        rest = lasting or 0 if plan.in_turn else 0
        schedule_next = partial(self._plan, gap() + rest, plan, draws, random, rest)
        if early is not None:
            self.hold(early, lasting)
        elif plan.at_work:
            # With `in_turn`, the next interval starts only once this fault has hit a node.
            self._waiting.append(
                (plan.fault, random, lasting, schedule_next if plan.in_turn else None)
            )
        else:
            self._begin(plan.fault, random, lasting)
        if early is not None or not (plan.at_work and plan.in_turn):
            schedule_next()

    def after_step(self, name: str) -> None:
        """Inject the waiting `at_work` faults into node `name`, which has just taken a step."""
        if self._waiting:
            waiting, self._waiting = self._waiting, []
            for each in waiting:
                self._event_queue.at(self._event_queue.now, self._begin_at, each, name)

    def _begin_at(self, waiting: _Waiting, name: str, _: None) -> None:
        fault, random, lasting, schedule_next = waiting
        self._begin(fault, random, lasting, name)
        if schedule_next is not None:
            schedule_next()

    def _begin(self, fault: Fault, random: Random, lasting: int | None, at: str = "") -> None:
        if self._stopped:
            return
        target = self._target
        drawn = aimed(fault, target, random, at) if at else fault.drawn(target, random)
        if drawn is not None:
            self.hold(drawn, lasting)

    def hold(self, drawn: Fault, lasting: int | None) -> None:
        """Begin the fault `drawn` now, and end it after `lasting` nanoseconds, if any."""
        end = drawn.begin(self._target)
        self.count += 1
        entry = (drawn, end)
        self.active.append(entry)
        if lasting is not None:
            self._event_queue.at(self._event_queue.now + lasting, self._expire, entry)

    def _expire(self, entry: tuple[Fault, End], *_: Any) -> None:
        if not self._stopped or type(entry[0]) in self._always_end:
            self._early.watch()
            self._end(entry)

    def _end(self, entry: tuple[Fault, End]) -> None:
        if any(each is entry for each in self.active):
            self.active = [each for each in self.active if each is not entry]
            entry[1]()

    def stop(self) -> None:
        """Stop injecting faults. Active ones stay until they are ended explicitly."""
        self._stopped = True
        self._early.stop()

    def end_where(self, wanted: Callable[[Fault], bool]) -> None:
        """End the active faults for which `wanted(fault)` is true, the last first."""
        for entry in reversed(list(self.active)):
            if wanted(entry[0]):
                self._end(entry)
