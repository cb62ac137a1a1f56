"""The transition functions of nodes whose counters or clocks are not the real ones."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from typing import Any, NamedTuple, TypeVar

from happysim.content.freeze import Frozen, thaw_attributes
from happysim.content.prng import Random
from happysim.model.actions import BoundAction
from happysim.model.counters.forks import (
    RUNS_MAX,
    Caller,
    Domain,
    Forks,
    Unsupported,
    all_forks,
    forking,
    reject,
)
from happysim.model.counters.frozen import changed_at, has_counter, is_blurred
from happysim.model.counters.numbers import Exact, Tracked
from happysim.model.counters.times import Time
from happysim.model.host import Host
from happysim.model.latency import NS_PER_S
from happysim.model.node import Node
from happysim.model.readings import Readings
from happysim.model.timer import DataTimer
from happysim.sandbox.code_observer import CodeObserver
from happysim.search.state_sets.counters.code_guard import CodeGuard
from happysim.search.state_sets.counters.seeds import Seed
from happysim.step.announcements import Moment
from happysim.step.handler_result import HandlerResult, Picks
from happysim.step.local_step import Event, NodeState, Outcome, Progress
from happysim.step.node_fields import freeze_fields
from happysim.step.process import NodeProcess
from happysim.worlds.tables.past_updater import PastUpdater

_T = TypeVar("_T")
_BRANCHES: list[Frozen] = [0, 1]
# The nanoseconds by which a `DrawnClockNode` sees its clock move from one new step to the next.
_CLOCK_STEPS = (0, NS_PER_S // 100, NS_PER_S // 3, NS_PER_S, 5 * NS_PER_S, 60 * NS_PER_S)


class UnsupportedPast(Unsupported):
    """The code was a history variable. It may do if other counters are tracked."""


class Counting(NamedTuple):
    """What the nodes of one search share. The counters of the `seeds` in `tracked` get a side."""

    domain: Domain
    seeds: Sequence[Seed]
    tracked: Sequence[Seed]
    guard: CodeGuard


class _AnyTimes(Readings):
    __slots__ = ("was_read",)

    def __init__(self) -> None:
        super().__init__(())
        self.was_read = False

    def take_time(self, has_timing: bool) -> Any:
        self.was_read = True
        return Time(int) if has_timing else None


@dataclass
class CountingNode(NodeProcess):
    """Runs the handlers on counters and times. A fork is one more choice of its step.

    Its states have plain integers for the exact values of its seeds, as the initial states have.

    Attributes:
        forks: How often its guards and handlers have forked.
        runs: How often they have run.
        comparisons: How often they have compared unknown values.
    """

    counting: Counting = field(kw_only=True)

    def __post_init__(self) -> None:
        # A step that no run takes must not add a doubt to the real ones.
        self._real_notes = self.site.assumed
        self.site.assumed = set(self._real_notes)
        super().__post_init__()
        self.later_runs.room = 0  # Its runs cannot be repeated without their forks.
        self.guard_runs.room = 0
        self.forks = 0
        self.runs = 0
        self.comparisons = 0
        self._times = _AnyTimes()
        self._seeds = [seed for seed in self.counting.seeds if seed.kind is self.kind]
        self._observer = CodeObserver(self.counting.guard.examine)
        self._host: Host | None = None
        self._runs_before_step = 0

    @property
    def has_read_clock(self) -> bool:
        """Whether a handler has read a clock."""
        return self._times.was_read

    @property
    def own_notes(self) -> set[str]:
        """The assumptions and doubts of its steps that the real node lacks."""
        return self.site.assumed - self._real_notes

    def take_over_observer(self) -> None:
        """Observe its steps as a whole, for the guard against hidden state too."""
        if self.site.observer is not None:
            self._observer = self.site.observer.beside(self.counting.guard.examine)
            self.site.observer = None

    def _thaw(self, fields: tuple[Frozen, ...]) -> Node:
        lifted = list(fields)
        for seed in self._seeds:
            lift = partial(_as_counter, Tracked if seed in self.counting.tracked else Exact)
            lifted[seed.position] = changed_at(seed.path, lifted[seed.position], lift)
        node = object.__new__(self.kind)
        values = node.__dict__
        values["name"] = self.name
        thaw_attributes(values, self.kind.happysim_fields, tuple(lifted), may_share=False)
        return node

    def _freeze(
        self, node: Node, name: str, where: str, before: tuple[Frozen, ...] = ()
    ) -> tuple[Frozen, ...]:
        fields = list(freeze_fields(node, name, where))
        for seed in self._seeds:
            fields[seed.position] = changed_at(seed.path, fields[seed.position], _as_integer)
        return tuple(fields)

    def _should_rerun(self, call: Any) -> bool:
        """Count the call, but leave the test for determinism to the real steps."""
        super()._should_rerun(call)
        return False

    def events(self, state: NodeState) -> Iterable[Event]:
        """Return the events that some fork of the guards enables."""
        listed = partial(self._observer.run, super().events, state)
        with _only_unsupported():
            runs = all_forks(self.counting.domain, Caller.HANDLER, lambda _: listed())
        self.forks += len(runs) - 1
        self.runs += len(runs) - 1
        events = list(dict.fromkeys(event for run in runs for event in run))
        for event in events:
            if type(event.what) is BoundAction and has_counter(event.what.arguments):
                raise Unsupported("an action takes a counter or a time")
        return events

    def run(self, state: NodeState, event: Event, chosen: Any = None) -> list[Outcome]:
        self._runs_before_step = self.runs
        return super().run(state, event, chosen)

    def _run_once(self, state: NodeState, event: Event, name: str, picks: Picks) -> HandlerResult:
        if self.runs - self._runs_before_step > RUNS_MAX:
            raise Unsupported("a handler compares too many counters at once")
        result = self._forking(super()._run_once, state, event, name, picks)
        after = result.outcome.state
        if after is not None:
            after = _with_blurred_timers(after, state)
        return result._replace(outcome=result.outcome._replace(state=after, delays=()))

    def moments(self, progress: Progress) -> list[Moment]:
        return self._forking(super().moments, progress)

    def _forking(self, function: Callable[..., _T], *arguments: Any) -> _T:
        forks = Forks(self.counting.domain, Caller.HANDLER, self._is_first_branch)
        self.runs += 1
        self._host = None
        with _only_unsupported(), forking(forks):
            result = self._observer.run(function, *arguments)
        self.comparisons += len(forks.results)
        return result

    def prepare_host(self, host: Host) -> None:
        """See `NodeSetup`."""
        self._host = host
        host._readings = self._times

    def _is_first_branch(self) -> bool:
        if self._host is None:
            reject("compares a counter or a time while its node is thawed")
        self.forks += 1
        return self._host._pick(_BRANCHES) == 0


def _as_counter(kind: type, frozen: Frozen) -> Frozen:
    return (kind, frozen) if type(frozen) is int else frozen


def _as_integer(frozen: Any) -> Frozen:
    is_exact = type(frozen) is tuple and frozen[0] in (Exact, Tracked)
    return frozen[1] if is_exact else frozen  # type: ignore[no-any-return]


def _with_blurred_timers(after: NodeState, before: NodeState) -> NodeState:
    """Return `after` with each timer of `before` that stands for any number of timers."""
    kept = [
        timer
        for timer in before.timers
        if type(timer) is DataTimer and timer not in after.timers and is_blurred(timer.data)
    ]
    return after._replace(timers=tuple(sorted([*after.timers, *kept]))) if kept else after


@contextmanager
def _only_unsupported() -> Iterator[None]:
    """Raise `Unsupported` for any error, because the engine's own checks expect real values."""
    try:
        yield
    except MemoryError:
        raise
    except Exception as error:
        raise Unsupported(f"a step may raise {type(error).__name__}") from error


class CountingPasts(PastUpdater):
    """Runs the history variables on counters, without forks; see `model/counters/pasts.py`."""

    def __init__(self, plain: PastUpdater, counting: Counting) -> None:
        super().__init__(plain.pasts, plain._processes, plain._states)
        self._domain = counting.domain
        self._observer = CodeObserver(counting.guard.examine)

    def _without_forks(self, function: Callable[..., _T], *arguments: Any) -> _T:
        forks = Forks(self._domain, Caller.PAST, bool)
        try:
            with _only_unsupported(), forking(forks):
                return self._observer.run(function, *arguments)
        except Unsupported as error:
            raise UnsupportedPast(*error.args) from error

    def _update(self, *arguments: Any) -> Any:
        return self._without_forks(super()._update, *arguments)

    def _announce(self, *arguments: Any) -> Any:
        return self._without_forks(super()._announce, *arguments)

    def _after_brief_state(self, *arguments: Any) -> Any:
        return self._without_forks(super()._after_brief_state, *arguments)


@dataclass
class DrawnClockNode(NodeProcess):
    """Runs the handlers on real values, with a clock that moves by chance at each new step."""

    def __post_init__(self) -> None:
        super().__post_init__()
        self.later_runs.room = 0  # Its runs cannot be repeated without their times.
        self._random = Random(1, self.name)
        self._now = 0

    def run(self, state: NodeState, event: Event, chosen: Any = None) -> list[Outcome]:
        self._now += self._random.choice(_CLOCK_STEPS)
        return super().run(state, event, chosen)

    def prepare_host(self, host: Host) -> None:
        """See `NodeSetup`."""
        host._readings = Readings((self._now,))
