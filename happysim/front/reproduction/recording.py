"""Repeats a run, and records each call on an adopted object with its clock and its draws."""

from __future__ import annotations

import enum
import inspect
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, closing, nullcontext, suppress
from dataclasses import dataclass, field
from functools import partial
from types import GeneratorType
from typing import Any

from happysim.content.overriding import overriding
from happysim.content.snapshots.snapshot import Snapshot
from happysim.errors import FreezeError
from happysim.front.debugging.repetition import Part, Repetition
from happysim.front.reproduction.syntax import cannot_express
from happysim.model.adoption import connected_calls
from happysim.model.adoption.adopted_state import OBSERVED
from happysim.model.adoption.connected import Scheduling
from happysim.model.adoption.connected_calls import RUNNING, Effects
from happysim.model.adoption.connection import Connection, Member, attribute, invoke
from happysim.sandbox.intercept import InterceptedCall, here
from happysim.sandbox.panics import exception_or_panic
from happysim.search.schedule import Run
from happysim.spec.scenario import Scenario

_READERS = ("time", "monotonic", "perf_counter", "clock_gettime")
DATES = {"datetime.now", "datetime.utcnow"}
CLOCKS = {"time.sleep", *DATES, *(f"time.{it}{unit}" for it in _READERS for unit in ("", "_ns"))}
_PICKING = ("random.choice", "random.choices", "random.sample", "random.shuffle")
_SEEDING = ("random.seed", "random.getstate", "random.setstate")


class Use(enum.Enum):
    """What a `Call` does with its object."""

    CREATE = enum.auto()
    CALL = enum.auto()
    # A call on a generator that an earlier call has returned.
    RESUME = enum.auto()
    # The others occur only for connected objects.
    TAKE = enum.auto()
    CALLED_BACK = enum.auto()
    SAVE = enum.auto()
    RESTORE = enum.auto()


@dataclass(eq=False)
class Call:
    """One `use` of the adopted object `held`, through `function`, with copies of the arguments.

    `before` and `after` are snapshots of the object. `intercepted` names the clocks and random
    functions that it called, and `draws` has the results of the latter. `generator` is the one
    that it returned or resumed. A call `is_connected` if `connect` made it, which runs a generator
    or a coroutine to its end as the script's function `finisher` does.
    """

    use: Use
    held: Any
    function: Any
    arguments: list[Any]
    keywords: dict[str, Any]
    now_ns: int
    before: Snapshot | None = None
    after: Snapshot | None = None
    result: Any = None
    raised: BaseException | None = None
    intercepted: list[str] = field(default_factory=list)
    draws: list[Any] = field(default_factory=list)
    generator: Any = None
    finisher: str = ""
    is_connected: bool = False


class Recorder:
    """Collects the calls of handlers in `steps`, by step number; 0 is the start of the nodes.

    `setup` has the calls of the scenario's function.
    """

    def __init__(self) -> None:
        self.steps: dict[int, list[Call]] = defaultdict(list)
        self.setup: list[Call] = []
        self._calls = self.setup

    def record(self, run: Run, scenario: Scenario) -> None:
        """Repeat `run`, which began in an initial state of `scenario`."""
        for name, kinds in run.worlds[0].node_classes.items():
            if any(issubclass(kind, Scheduling) for kind in kinds):
                raise cannot_express(
                    f"the object of {name} takes `schedule`, which a script lacks; use `happysim "
                    "replay`, or another format"
                )
        with self._observing(self.setup):
            scenario.function(**dict(scenario.arguments))
        with closing(Repetition(run, None, self)) as repetition:
            repetition.repeat()
        if repetition.diverged:
            step, why = repetition.diverged
            raise cannot_express(f"repeating step {step} diverged: {why}")

    def during(self, step: int, part: Part) -> AbstractContextManager[object]:
        return self._observing(self.steps[step]) if part is Part.HANDLER else nullcontext()

    def on_thread(self) -> None:
        """Do nothing, because a script leaves programs out."""

    def _observing(self, calls: list[Call]) -> overriding:
        self._calls = calls
        return overriding(OBSERVED, "by", self)

    def continued(self, maker: Any, held: Any) -> None:
        for each in self._calls:
            each.held = held if each.held is maker else each.held

    def call(self, held: Any, function: Any, /, *arguments: Any, **keywords: Any) -> Any:
        run = partial(function, *arguments, **keywords)
        if getattr(function, "__module__", "") == connected_calls.__name__:
            RUNNING.create = partial(_RecordedEffects, self, held)
            try:
                return run()
            finally:
                RUNNING.create = Effects
        if not held.is_live:
            call = self.begun(Use.CREATE, held, function, arguments, keywords)
            return self.ended(call, None, run)
        use = Use.CALL if arguments[0] is held.object else Use.RESUME
        call = self.begun(use, held, function, arguments[1:], keywords)
        call.generator = arguments[0] if use is Use.RESUME else None
        return self.ended(call, held.object, run)

    def begun(self, use: Use, held: Any, function: Any, arguments: Any, keywords: Any) -> Call:
        """Record a call that is about to be made, in the sandbox of the object `held`."""
        sandbox: Any = here.sandbox
        *given, named = _copy([*arguments, keywords])
        self._calls.append(Call(use, held, _copy(function), given, named, sandbox.now_ns))
        return self._calls[-1]

    def ended(self, call: Call, made: Any, run: Callable[[], Any]) -> Any:
        """Return `run()`, which makes `call` on the object `made`, and record how that went."""
        sandbox: Any = here.sandbox
        sandbox.emulate = partial(_emulated, call, sandbox)
        snapshot_of = partial(Snapshot.of, is_own=True, interns=sandbox.interns)
        call.before = None if call.use is Use.CREATE else snapshot_of(made)
        usual_ns = sandbox.before.now_ns  # A second search may pick another time.
        try:
            result = run()
        except (exception_or_panic(), SystemExit) as error:
            call.raised = error
            raise
        else:
            made = result if call.use is Use.CREATE else made
            if type(result) is GeneratorType and call.use is Use.CALL:
                call.generator = result
            elif call.use is not Use.CREATE:
                call.result = _copy(result)
            return result
        finally:
            del sandbox.emulate
            call.now_ns += sandbox.host_ahead_ns + sandbox.before.now_ns - usual_ns
            call.after = snapshot_of(made)


def _copy(value: Any) -> Any:
    """Return a copy of `value`, or itself if it cannot be copied."""
    with suppress(FreezeError):
        snapshot = Snapshot.of(value)
        return value if snapshot.uncopied else snapshot.copy()
    return value


def _emulated(call: Call, sandbox: Any, reach: InterceptedCall, real: Any, *rest: Any) -> Any:
    """Emulate `reach` as `sandbox` does, and add its result to `call`."""
    emulate, (caller, given, named) = partial(type(sandbox).emulate, sandbox, reach), rest
    if reach.name not in _SEEDING:
        call.intercepted.append(reach.name)
    if reach.name in CLOCKS or reach.name in _SEEDING:
        return emulate(real, *rest)
    if reach.name == "Random.seed":
        call.draws.append(emulate(int, *rest))
        return real(call.draws[-1])
    if reach.name not in _PICKING or not given:
        found = emulate(real, *rest)
        if found is not NotImplemented:
            call.draws.append(found)
        return found
    # The same draws pick indexes, because a script must pick the options themselves, not copies.
    indexes = list(range(len(given[0])))
    found = emulate(real, caller, (indexes, *given[1:]), named)
    call.draws.append({"random.choice": [found], "random.shuffle": indexes}.get(reach.name, found))
    picked = [given[0][index] for index in call.draws[-1]]
    if reach.name == "random.shuffle":
        given[0][:] = picked
        return None
    return picked[0] if reach.name == "random.choice" else picked


class _RecordedEffects(Effects):
    """Records each use of the connected object `held` as a call of its own."""

    def __init__(self, recorder: Recorder, held: Any, connection: Connection, made: Any = None):
        super().__init__(connection, made)
        self._recorder, self._held, self._called_back = recorder, held, list[Any]()
        self._is_busy = False

    def _recorded(self, use: Use, member: Any, run: Any, *given: Any, **named: Any) -> Any:
        call = self._recorder.begun(use, self._held, member, given, named)
        call.is_connected, self._is_busy = True, True
        try:
            return self._recorder.ended(call, self.made, partial(run, call))
        finally:
            self._is_busy = False

    def construct(self, arguments: list[Any], keywords: dict[str, Any]) -> None:
        function = self.connection.construct
        self.made = self._recorded(
            Use.CREATE, function, lambda _: function(*arguments, **keywords), *arguments, **keywords
        )

    def invoke(self, member: Member, *arguments: Any) -> Any:
        def run(call: Call) -> Any:
            result = invoke(self.made, member, *arguments)
            call.finisher = "list" if isinstance(result, Iterator) else ""
            call.finisher = "awaited" if inspect.iscoroutine(result) else call.finisher
            return connected_calls.completed(result)

        return self.watched(partial(self._recorded, Use.CALL, member, run, *arguments))

    def take(self, member: Member) -> list[Any]:
        run = super().take
        return self._recorded(Use.TAKE, self._reader(member), lambda _: run(member))  # type: ignore[no-any-return]

    def restore(self, paths: tuple[str, ...], values: tuple[Any, ...]) -> None:
        run = super().restore
        self._recorded(Use.RESTORE, paths, lambda _: run(paths, values), values)

    def durable(self) -> Snapshot:
        run, member = super().durable, self.connection.durable
        if self._is_busy:  # A script cannot stop at a sync inside a call.
            return run()
        reader = member if isinstance(member, tuple) else self._reader(member)
        return Snapshot.of(self._recorded(Use.SAVE, reader, lambda _: run().copy()), is_own=True)

    def called_back(self, item: Any) -> None:
        self._called_back.append(_copy(item))
        super().called_back(item)

    def broadcast(self, message: Any) -> None:
        self._called_back.append(_copy(message))
        super().broadcast(message)

    def finish(self) -> None:
        super().finish()
        if self._called_back:
            self._recorded(Use.CALLED_BACK, None, lambda _: self._called_back)

    def _reader(self, member: Any) -> Any:
        """Return `member`, as an `Attribute` unless it is a function or names a method."""
        is_path = isinstance(member, str)
        is_stored = is_path and not inspect.isroutine(attribute("", self.made, member))
        return Attribute(member) if is_stored else member


@dataclass(frozen=True)
class Attribute:
    """The dotted `path` of an attribute to read. A plain `str` names a method to call."""

    path: str
