"""A series of adversarial runs, which learns the model's time scales and returns to rare states.

**Scales** are the delays of timers. An object that polls its clock also shows one whenever a timer
does something new after a silence. A few *probes* cut nodes off for good. They show such silences,
and the deadlines at which a node that polls gives up or takes over.
Each run has one scale as its unit of time, and lasts several. The longest gets the most work, but
not all, because it may have nothing to do with the bug.

**Restarts.** Live nodes cannot be copied, so a run returns to a state by repeating the random draws
that led there, and then goes on with others (as in Go-Explore, Ecoffet et al. 2021).

**Rough runs** (`rough_network.py`) get a part of the work. The longest latencies and pauses are
scales for them too. They have their own random stream, and the other runs learn nothing from them.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Sequence
from dataclasses import dataclass, replace
from enum import EnumType
from math import inf
from random import Random as Twister  # noqa: TID251 - see content/random_streams.py
from typing import Any, NamedTuple

from happysim.content.garbage_collection import rare_collection
from happysim.content.random_streams import floats
from happysim.content.snapshots.tree import BOOL, INSTANCE
from happysim.errors import ScenarioError
from happysim.model.actions import action_name
from happysim.model.adoption.adopted import Adopted
from happysim.model.choice import Choice, Kind
from happysim.model.network import reject_causal
from happysim.model.node import Node
from happysim.sandbox.intercept import patched
from happysim.sandbox.rejecting_sandbox import RejectingSandbox
from happysim.sim.adversary.adversary import Adversary
from happysim.sim.adversary.rough_network import RoughNetwork
from happysim.sim.adversary.timed_run import Bounds
from happysim.sim.error_counterexample import broken_by, noted_errors
from happysim.sim.runtime.event_queue import NS
from happysim.sim.runtime.node import LiveNode
from happysim.sim.runtime.run_surcharge import RunSurcharge
from happysim.sim.runtime.world import LiveWorld
from happysim.sim.step_checker import StepChecker
from happysim.spec.evidence import RunObserver, Seen, Sometimes, faults_among
from happysim.spec.exception_rule import is_ignored_exception
from happysim.spec.property import Property, Sort
from happysim.spec.seen_states import note_states
from happysim.step.local_step import FAILING
from happysim.worlds.world import World

_GC_THRESHOLD = 20_000
_STEPS_MIN, _STEPS_MAX = 40, 50_000
_SCALE_MIN, _SCALE_MAX = 1000, 2**50  # a microsecond and 13 days, in nanoseconds
# After its last event a run waits for 1, 2, 4... seconds, which comes to about a year.
_DOUBLINGS = 26
# The numbers of the probes that cut off one node and take no action, and of those that cut all
# links and take actions only until then. An action may start a deadline, or keep putting it off.
_PROBES, _PROBES_OF_ALL = (2, 40, 400, 4000), (6, 600)
# Rough runs get half of the work until they have had about a quarter of a second, because most
# bugs that need them are shallow. From then on they get this part of what the other runs get.
_ROUGH_HEAD_START = 250_000
_ROUGH_SHARE = 1 / 8
# The steps of every second rough run. Every fourth has twice as many, and so on.
_ROUGH_STEPS = 40
_FIRE = Kind.FIRE
# A step's process, its message class or timer, whether it changed a flag, and the class it sent.
Signature = tuple[int, object, bool, type | None]


class LiveResult(NamedTuple):
    """The outcome of one run.

    `work` estimates its microseconds from counts alone. `hits` has the timed schedule to each
    property that it violated or reached, and `handlers` the class and name of each that has run.
    """

    work: int
    steps: int
    hits: dict[Property, tuple[Choice, ...]]
    seen: Seen | None
    handlers: set[tuple[type[Node], str]]


class Turn(NamedTuple):
    """After `steps` steps, a run goes on with `seed` and `scales`. The last is its unit."""

    steps: int
    seed: int
    scales: tuple[int, ...]
    waits_to_settle: bool = False
    is_rough: bool = False


@dataclass(slots=True)
class Landmark:
    """The way to a kind of state: `steps` steps along `turns`. `visits` is how well it is known."""

    turns: tuple[Turn, ...]
    steps: int
    strikes: int
    visits: float = 1

    @property
    def cost(self) -> int:
        """Most bugs need few faults, so a way with more has to be much rarer to be taken."""
        return (self.steps + 300) << self.strikes


class LiveRuns:
    """A deterministic series of runs from `world`, under its `Timing` and fault budgets.

    A handler that raises violates `no_raise`. A run ends where `within` is false. Raises
    `ScenarioError` if `world` cannot be simulated.
    """

    def __init__(
        self,
        world: World,
        no_raise: Property,
        seed: int,
        within: Callable[[World], bool] | None = None,
    ) -> None:
        tables = world.tables
        reject_causal(tables.network, "a simulation", "sample it with by=guided()")
        states = [each.values[world.state_number(at)] for at, each in enumerate(tables.states)]
        if any(getattr(e, "full", False) or getattr(e, "status", "") == FAILING for e in states):
            raise ScenarioError("live runs cannot start with a full disk; use by=guided()")
        if tables.has_programs or not world.node_classes:
            raise ScenarioError(
                "live runs need a world of nodes, without programs; use by=guided()"
            )
        self.bounds, self.no_raise, self._draw = Bounds(world), no_raise, floats(seed, "live runs")
        self.within = within and replace(no_raise, sort=Sort.ALWAYS, function=within)
        self._steps = self._runs = self._work = 0
        self._rough_draw = floats(seed, "rough runs")
        self._rough_runs = self._rough_work = 0
        # By timer name: the longest delay that counts as a scale. A backoff would grow forever.
        self._limits: dict[str, int] = {}
        # By `_size`: a scale, and the steps of the runs that had such a unit.
        self._scales: dict[int, int] = {}
        self._spent: dict[int, int] = {}
        self._reads_clock = self._settles = self.cuts_all = False
        # Numbers the flags of a process.
        self.shapes: dict[object, int] = {}
        self._landmarks: dict[object, Landmark] = {}
        # The landmarks by the class of node and the message that it sent. Each group is as likely.
        self._listed: dict[object, list[Landmark]] = {}

    def run(
        self, properties: Sequence[Property], sometimes: Sequence[Sometimes] | None = None
    ) -> LiveResult:
        """Make the next run, check `properties` in it, and look for `sometimes`."""
        is_rough = self._rough_work < min(self._work, _ROUGH_HEAD_START + _ROUGH_SHARE * self._work)
        is_probe = False
        if is_rough:
            self._rough_runs += 1
            plan = self._rough_plan()
            steps_max = _ROUGH_STEPS * (self._rough_runs & -self._rough_runs)
        else:
            self._runs += 1
            self.cuts_all = self._runs in _PROBES_OF_ALL
            is_probe = self.cuts_all or self._runs in _PROBES
            plan = self._next_plan(is_probe)
            steps_max = max(1200 if is_probe else 2000, self._steps // 8)
        with patched(), rare_collection(_GC_THRESHOLD):
            run = _Run(self, plan, properties, is_probe)
            run.observer = None if sometimes is None else RunObserver(sometimes)
            hits = run.finish(min(_STEPS_MAX, steps_max))
        if is_rough:
            self._rough_work += run.work
        else:
            self._work += run.work
            self._learn(plan, run)
        note_states(e.state_text() for e in run.adversary.nodes if not e.raised)
        seen = faults_among(run.adversary.struck) if run.observer is None else None
        if run.observer is not None and not any(e.raised for e in run.adversary.processes.values()):
            seen = run.observer.finish(LiveWorld(run.adversary.cluster), run.adversary.struck)
        return LiveResult(run.work, run.steps, hits, seen, run.handlers)

    def _rough_plan(self) -> tuple[Turn, ...]:
        limits = [high for _, high in self.bounds.latencies.values()]
        if self.bounds.world.tables.faults.pauses:
            limits.append(self.bounds.declared.pause_max_ns)
        lengths = {int(limit) for limit in limits if _SCALE_MIN <= limit <= _SCALE_MAX}
        scales = sorted({*self._scales.values(), *lengths}) or [NS]
        seed = int(self._rough_draw() * 2**53)
        return (Turn(0, seed, tuple(scales), is_rough=True),)

    def _next_plan(self, is_probe: bool) -> tuple[Turn, ...]:
        draw = self._draw
        seed = int(draw() * 2**53)
        scales = sorted(self._scales.values()) or [NS]
        if is_probe:
            return (Turn(0, seed, tuple(scales)),)
        # Each unit is the longest scale that is well below the one before.
        shares = {scales[-1]: 1.0}
        for scale in reversed(scales):
            if 2 * scale <= (last := min(shares)):
                shares[scale] = shares[last] / 3
        if self._reads_clock:
            # A deadline that is only compared with the clock may be longer than any timer.
            shares |= {8 * scales[-1]: 0.08, 64 * scales[-1]: 0.03}
        unit = min(shares, key=lambda each: (self._spent.get(_size(each), 0) + 400) / shares[each])
        chosen = (*(each for each in scales if each < unit), unit)
        if not self._listed or draw() > 0.4:
            return (Turn(0, seed, chosen, self._settles and draw() < 0.8),)
        group = [*self._listed.values()][int(draw() * len(self._listed))]
        some = [group[int(draw() * len(group))] for _ in range(12)]
        best = min(some, key=lambda each: each.visits * each.cost)
        best.visits += 1
        return *best.turns, Turn(best.steps, seed, chosen)

    def _learn(self, plan: tuple[Turn, ...], run: _Run) -> None:
        self._steps += run.steps
        self._reads_clock |= run.reads_clock
        self._settles |= run.is_settled
        size = _size(plan[-1].scales[-1])
        self._spent[size] = self._spent.get(size, 0) + run.steps + _STEPS_MIN
        scales = set(run.silences)
        if not run.is_probe:
            for timer, delays in run.adversary.delays.items():
                limit = self._limits[timer] = self._limits.get(timer) or 32 * delays[1]
                scales.update(each for each in delays if each <= limit)
        for scale in sorted(scales, reverse=True):
            if _SCALE_MIN <= scale <= _SCALE_MAX:
                self._scales.setdefault(_size(scale), scale)
        for key, (steps, strikes) in run.landmarks.items():
            new = Landmark(plan, steps, strikes)
            known = self._landmarks.setdefault(key, new)
            if known is new:
                self._listed.setdefault(key[0], []).append(new)
                continue
            known.visits += 0.05
            # Ways of about the same cost take turns, because they differ in what the key omits.
            if new.cost < known.cost * (1 + self._draw() / 2):
                known.turns, known.steps, known.strikes = plan, steps, strikes


def _size(ns: int) -> int:
    """Return twice the binary logarithm of `ns`, rounded."""
    return (ns * ns).bit_length()


def _flags(values: Iterable[Any], own: str, names: Container[str]) -> list[object]:
    """Return the `values` of fields that name a phase, also those of an adopted object.

    Of the `names` of processes it only says whether they are the node's `own`.
    """
    found: list[object] = []
    for value in values:
        kind = type(value)
        if kind is int or kind is float:
            continue
        if kind is str:
            found.append(value == own if value in names else value)
        elif kind is bool or value is None or isinstance(kind, EnumType):
            found.append(value)
        elif issubclass(kind, Adopted):
            found += _flags(_parts(value._happysim.snapshot.tree), own, names)
        elif kind is tuple and value[:1] == (INSTANCE,):
            found += _flags(_parts(value), own, names)
        elif kind is tuple and value in ((BOOL, 0), (BOOL, 1)):
            found.append(bool(value[1]))
    return found


def _parts(tree: Any) -> Iterable[Any]:
    """Return the trees of the attributes in the snapshot `tree`, if it is that of an instance."""
    return tree[3::2] if type(tree) is tuple and tree[0] == INSTANCE else ()


class _Checker(StepChecker):
    """Collects all violations of a step in `found`, and not only the first."""

    def __init__(
        self, adversary: Adversary, properties: Sequence[Property], on_wait: Callable[[], None]
    ) -> None:
        super().__init__(adversary.cluster, LiveWorld(adversary.cluster), properties, on_wait)
        self.found: list[Property] = []

    def _record_violation(self, prop: Property, said: str) -> None:
        self.found.append(prop)

    def _snapshot(self, prop: Property, is_last: bool) -> None:
        """Skip the check that `prop` changes no field, because each hit is confirmed."""


class _Run:
    """Runs `plan`: checks each step, measures its surprise, and lets the adversary follow it."""

    def __init__(
        self,
        series: LiveRuns,
        plan: tuple[Turn, ...],
        properties: Sequence[Property],
        is_probe: bool,
    ) -> None:
        self.is_probe = is_probe
        self.observer: RunObserver | None = None
        self._series, self._properties, self._random = series, properties, Twister(plan[0].seed)
        kind = RoughNetwork if plan[0].is_rough else Adversary
        self.adversary = adversary = kind(series.bounds, self._random.random, plan[0].scales)
        adversary.after_fault = self._after_fault
        self.steps, self.reads_clock = 0, False
        self._surcharge = RunSurcharge(adversary.tables, adversary.nodes)
        self.silences: set[int] = set()
        self.landmarks: dict[tuple[object, ...], tuple[int, int]] = {}
        self._turns = [*reversed(plan[1:])]
        # Most runs stay calm until the start is over: a while has passed, and no step is new.
        self._settles_at = int(adversary.unit * adversary.draw() * adversary.pick((0, 0.5, 1.5)))
        self._is_calm, self.is_settled, self._last_new = plan[0].waits_to_settle, False, 0
        units = adversary.pick((2, 2, 2, 3, 3, 4, 5, 12))
        self._until: float = self._settles_at + adversary.unit * units
        if plan[0].is_rough:
            self._until = inf  # A deadline may be many units away, so only its steps end it.
        self._checker: _Checker | None = None
        # The class of node, the kind of step and the label of each handler call.
        self._handled: set[tuple[type[Node], Kind, Any]] = set()
        self._calls = [0] * len(adversary.processes)
        # By property: the number of recorded steps up to its hit.
        self._hits: dict[Property, int] = {}
        self._seen: dict[object, int] = {}
        self._shapes: list[int] = [-1] * len(adversary.processes)
        self._heard = [0] * len(adversary.processes)
        self._last: tuple[Any, str, Signature] | None = None
        self._last_fired = 0
        self._usual: set[object] = set()
        # In a probe: the time of its cut, and when each process first had each shape after that.
        self._cut_at: int | None = None
        self._after_cut: dict[tuple[int, int], int] = {}
        if is_probe:
            adversary.switch_off(0 if series.cuts_all else 1)
        # How many more strikes may prolong the run, so that their effects can show.
        self._extensions = 3
        for live in adversary.processes.values():
            live.observe = self._observe

    @property
    def work(self) -> int:
        adversary = self.adversary
        adopted = sum(e.calls for e in adversary.nodes if getattr(e.kind, "happysim_adopts", False))
        events = adversary.cluster.history.version
        steps = (50 if adversary.clock_steps else 35) * self.steps
        ordinary = 250 * len(adversary.processes) + steps + 130 * adopted + 300 * events
        return ordinary + self._surcharge.total

    @property
    def handlers(self) -> set[tuple[type[Node], str]]:
        """The class of node and the name of each handler of a message, timer or action so far."""
        found = set()
        for node, kind, label in self._handled:
            declared = node.happysim_handlers
            if kind is Kind.DELIVER and label in declared.receives:
                found.add((node, declared.receives[label]))
            elif kind is _FIRE and label in declared.timers:
                found.add((node, declared.timers[label]))
            elif kind is Kind.ACT:
                found.add((node, action_name(label)))
        return found

    def finish(self, steps_max: int) -> dict[Property, tuple[Choice, ...]]:
        """Make the run, with about `steps_max` steps after its last turn, and return its hits."""
        adversary, series = self.adversary, self._series
        candidates = [*self._properties, series.no_raise]
        try:
            RejectingSandbox("", adversary.tables.allows).run(self._play, steps_max)
        except noted_errors(adversary) as error:
            broken, _ = broken_by(error, adversary, candidates)  # It records the last step.
            self._hits[broken] = len(adversary.recorder)
        for raised in filter(None, (live.raised for live in adversary.processes.values())):
            prop = next(each for each in candidates if each.is_broken_by(raised))
            if not is_ignored_exception(prop, raised.reason):
                self._hits[prop] = len(adversary.recorder)
        schedule = adversary.recorder.schedule if self._hits else ()
        return {each: (*adversary.clock_steps, *schedule[:end]) for each, end in self._hits.items()}

    def _play(self, steps_max: int) -> None:
        adversary, within = self.adversary, self._series.within
        queue, turns = adversary.event_queue, self._turns
        steps_max += turns[0].steps if turns else 0
        adversary.start()
        checked = [*self._properties, *filter(None, [within])]
        self._checker = checker = _Checker(adversary, checked, self._after_wait)
        checker.check_initial()
        self._note_hits(checker)
        self._wait()
        for now, _, call, first, second, third in queue.queue.until(2**62):
            if queue.stopped or self.steps >= steps_max:
                break
            if now > self._until and self.steps >= _STEPS_MIN and not turns:
                break
            if self._surcharge.is_due(self.steps):
                self._surcharge.measure(self.steps, checker.evaluation_counts)
                if self._surcharge.is_too_high:
                    break
            queue.now = now
            adversary.sent.clear()
            call(first, second, third)
            if self._last is not None and not queue.stopped:
                self._follow(*self._last)
            if queue.on_wait is not None:
                self._wait()
        self._surcharge.measure(self.steps, checker.evaluation_counts)
        if not any(live.raised for live in adversary.processes.values()):
            checker.check_final()
            # The end of a history may be outside `within`, but the step that spoils it comes first.
            self._hits |= {
                e: len(adversary.recorder) for e in checker.found if e.sort.is_of_clients
            }

    def _wait(self) -> None:
        """Let the time pass up to the next event, for the properties that read it."""
        queue = self.adversary.event_queue
        self.adversary.begin_wait()
        if (due := queue.next_at) is not None:
            queue.stops_waiting(due)
            return
        # Time goes on although nothing happens any more.
        last = queue.now
        for doublings in range(_DOUBLINGS):
            queue.wait_until(last + (NS << doublings))

    def _after_wait(self) -> None:
        checker = self._checker
        assert checker is not None
        checker.after_wait()
        if checker.found or checker.reached:
            self.adversary.recorder.note(Kind.WAIT)
            self._note_hits(checker)

    def _after_fault(self) -> None:
        checker = self._checker
        if checker is not None and not self.adversary.event_queue.stopped:
            checker.after_fault()
            self._note_hits(checker)

    def _observe(self, kind: Kind, live: Any, source: str, what: Any, operation: Any) -> None:
        adversary, checker = self.adversary, self._checker
        adversary.recorder.step(kind, live, source, what, operation)
        label: Any = getattr(what, "name", what) if isinstance(what, str) else type(what)
        # A notice of `tcp()` may be a step that calls no handler.
        if isinstance(live, LiveNode) and live.calls != self._calls[live.slot]:
            self._calls[live.slot] = live.calls
            self._handled.add((live.kind, kind, label))
        if checker is None or live.raised is not None:
            return
        self.steps += 1
        if self.observer is not None:
            self.observer.step(checker.world)
        checker.after(kind, live)
        if checker.found or checker.reached:
            self._note_hits(checker)
        slot, sent, now = live.slot, adversary.sent, adversary.event_queue.now
        if isinstance(live, LiveNode):
            shape: object = (
                live.kind,
                live.status,
                *_flags(live.values.values(), live.name, adversary.processes),
            )
            if live.host.readings:
                self.reads_clock = True
        else:
            shape = slot, live.waiting, min(live.script.number, 4)
        shapes = self._series.shapes
        number = shapes.setdefault(shape, len(shapes))
        is_changed, self._shapes[slot] = number != self._shapes[slot], number
        signature = slot, label, is_changed, sent[-1].kind if sent else None
        if kind is _FIRE:
            self._last_fired = self.steps
            if (sent or is_changed) and signature not in self._seen and not adversary.has_paused:
                silence = now - self._heard[slot]
                if silence > 3 * adversary.delays.get(label, (0, silence))[1]:
                    self.silences.add(silence)
        if kind is not _FIRE or sent or is_changed:
            self._heard[slot] = now
        self._last = live, source, signature

    def _note_hits(self, checker: _Checker) -> None:
        adversary = self.adversary
        if self._series.within not in checker.found:
            self._hits |= dict.fromkeys(checker.found, len(adversary.recorder))
            reached = (each for each in self._properties if each in checker.reached)
            self._hits |= dict.fromkeys(reached, len(adversary.recorder))
        checker.reached.clear()
        adversary.event_queue.stopped |= bool(checker.found)

    def _follow(self, live: Any, source: str, signature: Signature) -> None:
        """Let the adversary react to the step that `live` has just taken."""
        adversary, seen, turns = self.adversary, self._seen, self._turns
        queue, unit, draw = adversary.event_queue, adversary.unit, adversary.draw
        now, self._last = queue.now, None
        surprise = min(1, (now - seen.get(signature, -unit)) / unit)
        if not self.is_settled:
            self._settle(is_new=signature not in seen)
        seen[signature] = now
        if self.is_probe:
            self._probe(live)
            return
        if not adversary.strikes:
            self._usual.add(signature)
        if self.steps - self._last_fired > 100:
            # Messages or actions keep each other busy, so let each take more time.
            self._last_fired = self.steps
            adversary.quick = min(unit, 4 * adversary.quick + unit // 500)
        if turns and self.steps >= turns[-1].steps:
            self._turn(turns.pop(), live, source)
            return
        is_notable = surprise > 0.5 and (signature[2] or signature[3] is not None)
        if is_notable and not turns:
            self._mark(live, signature)
        is_effect = is_notable and signature not in self._usual
        rate = adversary.rate if adversary.troubles else adversary.onset
        if is_effect and draw() < adversary.follow_up:
            self._strike(live, source, is_even=True)
        elif draw() * (len(seen) + 8) < surprise * rate and not self._is_calm:
            self._strike(live, source, is_even=False)
        if draw() < surprise * adversary.eagerness + (adversary.curiosity if is_effect else 0.0):
            adversary.prompt()

    def _probe(self, live: Any) -> None:
        """Cut off the chief once the start is over, and note how late its effects are."""
        adversary, now = self.adversary, self.adversary.now
        if self._cut_at is not None:
            key = live.slot, self._shapes[live.slot]
            if self.reads_clock and key not in self._after_cut:
                last = max(self._after_cut.values(), default=0)
                delay = self._after_cut[key] = now - self._cut_at
                if delay > 2 * max(last, adversary.unit):
                    self.silences.add(delay)
        elif self.is_settled:
            until = now + 1000 * adversary.unit
            self._cut_at = now
            self._until = until
            adversary.switch_off(1)
            side = [self._chief().name]
            # The guess of the chief may be wrong, so in some probes nobody hears anybody.
            adversary.cut_off(side, adversary.processes, until, self._series.cuts_all)

    def _settle(self, is_new: bool) -> None:
        adversary = self.adversary
        if is_new:
            self._last_new = self.steps
        elif (
            adversary.now >= self._settles_at and self.steps - self._last_new > len(self._seen) // 2
        ):
            # A start has many states, so a way that disturbs it counts as less simple.
            if adversary.strikes:
                adversary.strikes += 2
            self._is_calm, self.is_settled = False, True

    def _strike(self, live: Any, source: str, is_even: bool) -> None:
        adversary = self.adversary
        adversary.strike(live, source, self._chief(), is_even)
        if adversary.troubles and self._extensions:
            self._extensions -= 1
            self._until = max(self._until, adversary.now + adversary.unit * 4 // 3)

    def _chief(self) -> LiveNode:
        """Guess the leader or holder: it is unlike others of its class, with most true flags."""
        adversary, shapes = self.adversary, self._shapes
        nodes, kinds = adversary.nodes, [each.kind for each in adversary.nodes]

        def rank(live: LiveNode) -> tuple[bool, int, float]:
            is_odd = live.is_up and shapes.count(shapes[live.slot]) == 1 < kinds.count(live.kind)
            flags = _flags(live.values.values(), live.name, adversary.processes)
            return is_odd, flags.count(True), adversary.draw()

        return max(nodes, key=rank)

    def _turn(self, turn: Turn, live: Any, source: str) -> None:
        adversary, draw = self.adversary, self.adversary.draw
        self._random.seed(turn.seed)
        adversary.scales, adversary.unit = turn.scales, turn.scales[-1]
        if draw() < 0.5:
            adversary.draw_style()
        if draw() < 0.4:
            adversary.rate = adversary.follow_up = 0
        self._is_calm, self._extensions = False, 2
        self._until = adversary.now + adversary.unit * adversary.pick((1, 2, 5, 10)) // 4
        if draw() < 0.85:
            self._strike(live, source, is_even=True)
        if draw() < 0.3:
            adversary.prompt()

    def _mark(self, live: Any, signature: Signature) -> None:
        """Note the way to the current kind of state, in which nodes of one class count alike."""
        adversary, (_, label, _, sent) = self.adversary, signature
        group = getattr(live, "kind", None), sent or label
        is_hit = any(live.name in link for each in adversary.troubles for link in each.links)
        late = sum(e.at is None or e.at > e.first + adversary.quick for e in adversary.sent)
        key = (group, label, is_hit, min(late, 2), self._shapes[live.slot], *sorted(self._shapes))
        strikes = min(adversary.strikes if self.is_settled else adversary.strikes + 2, 20)
        self.landmarks.setdefault(key, (self.steps, strikes))
