"""Do the checkers of counterexamples notice a faulty search?

    python -m benchmarks.quality.planted_faults

Each fault is one edit in a copy of a function of a search or a shrinker. The copy replaces the
original for one small model. `is_bad` says, from the model alone, which of its runs are impossible
or violate nothing. The original must give no bad run, and the copy must give one while the checkers
are off. With the checkers, none may come out. It exits with 1 otherwise.
"""

from __future__ import annotations

import argparse
import inspect
import sys
import textwrap
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pkgutil import resolve_name
from typing import Any
from unittest import mock

from benchmarks.harness.arguments import parse
from benchmarks.harness.table import table
from happysim import (
    Faults,
    Host,
    Node,
    Timing,
    World,
    action,
    always,
    bfs,
    check,
    eventually,
    guided,
    message,
    on,
    quiescent,
    shrink,
    shrink_in_time,
    simulated,
    step_always,
    uniform,
)
from happysim.errors import InternalError
from happysim.networks import Link, Network, constant

NS = 10**9

# -- models ----------------------------------------------------------------------------------------


@message
class Ping: ...


class Asker(Node):
    """Sends one `Ping` at the start. Its timer `quick` fires after 1 s, and `slow` after 10 s."""

    fired: tuple[str, ...] = ()

    def on_start(self, host: Host) -> None:
        host.send("b", Ping())
        host.set_timer("quick", seconds=1)
        host.set_timer("slow", seconds=10)

    @on.timer("quick")
    def quick(self, host: Host) -> None:
        self.fired += ("quick",)

    @on.timer("slow")
    def slow(self, host: Host) -> None:
        self.fired += ("slow",)


class Hearer(Node):
    heard: int = 0

    @on(Ping)
    def hear(self, host: Host, sender: str, ping: Ping) -> None:
        self.heard += 1


class Retrier(Node):
    """Pings `b` four times, a second apart, and then `c`."""

    tries: int = 0

    def on_start(self, host: Host) -> None:
        host.set_timer("try", seconds=1)

    @on.timer("try")
    def send(self, host: Host) -> None:
        self.tries += 1
        host.send("b" if self.tries < 5 else "c", Ping())
        host.set_timer("try", seconds=1)


class Dial(Node):
    """Goes round three positions. If it `can_stop`, fairness makes it do so."""

    can_stop: bool = False
    position: int = 0
    is_stopped: bool = False

    @action
    def turn(self, host: Host) -> None:
        self.position = (self.position + 1) % 3

    @action(when=lambda self: self.can_stop and not self.is_stopped)
    def stop(self, host: Host) -> None:
        self.is_stopped = True


def asking(latency: float = 2, faults: Faults | None = None, **timing: Any) -> World:
    """Return an `Asker` whose ping takes `latency`, or what the `Timing` of `timing` allows."""
    network = Network("lan", default=Link(constant(latency)))
    timed = Timing(**timing) if timing else None
    return World.of(Asker("a"), Hearer("b"), network=network, faults=faults, timing=timed)


def timed(faults: Faults | None = None, **timing: Any) -> World:
    """Return an `Asker` whose ping arrives after 2 to 6 s, unless it is dropped."""
    options: dict[str, Any] = {"latency": (2, 6), "loses": False} | timing
    return World.of(Asker("a"), Hearer("b"), faults=faults, timing=Timing(**options))


def retrying() -> World:
    network = Network("lan", default=Link(constant(0.01)))
    network.add_link("a", "b", Link(constant(0.01), loss=1.0))
    return World.of(Retrier("a"), Hearer("b"), Hearer("c"), network=network)


def dial(can_stop: bool = False) -> World:
    return World.of(Dial("d", can_stop))


def is_not_late(world: Any) -> bool:
    return "slow" not in world["a"].fired


def is_heard_before_slow(world: Any) -> bool:
    return is_not_late(world) or world["b"].heard > 0


def is_heard_after_quick(world: Any) -> bool:
    return "quick" in world["a"].fired or not world["b"].heard


def is_quick_first(world: Any) -> bool:
    return bool(world["a"].fired[:1] != ("slow",))


def is_unheard(world: Any) -> bool:
    return not any(each.heard for each in world.nodes(Hearer))


def stops(world: Any) -> bool:
    return bool(world["d"].is_stopped)


# -- what is run, and which of its results are bad -------------------------------------------------

SIMULATED = simulated(runs=1, until=20, workers=1)


def found(kind: Any, function: Any, scenario: Any, by: Any, **arguments: Any) -> Callable[[], Any]:
    def run() -> Any:
        prop = kind(lambda: scenario(**arguments))(function)
        return check(prop, by=by, max_worlds=20_000)

    return run


def shrunk(shrinker: Any, *how: Any, **arguments: Any) -> Callable[[], Any]:
    return lambda: shrinker(found(*how, **arguments)())


def any_run(verdict: Any) -> bool:
    """The property holds, so every counterexample is bad."""
    return True


def lacks(step: str) -> Callable[[Any], bool]:
    return lambda verdict: not any(str(each).startswith(step) for each in verdict.schedule)


def has_before(step: str, seconds: float) -> Callable[[Any], bool]:
    return lambda v: any(str(e).startswith(step) and e.at < seconds * NS for e in v.schedule)


def does_not_close(verdict: Any) -> bool:
    return bool(verdict.cycle % 3 or verdict.cycle > len(verdict.schedule))


@dataclass(frozen=True)
class Fault:
    """The text `old` of the `function` in the package becomes `new`."""

    name: str
    function: str
    old: str
    new: str
    run: Callable[[], Any]
    is_bad: Callable[[Any], bool] = any_run


RUNS = guided(runs=400, workers=1)
VERDICT = "search.checked_search:CheckedSearch.verdict", "schedule=schedule"
FAULTS = [
    Fault("a search drops the last step of an invariant's run", *VERDICT, "schedule=schedule[:-1]",
          found(always, is_not_late, asking, bfs()), lacks("fire a slow")),
    Fault("... of a step property's run", *VERDICT, "schedule=schedule[:-1]",
          found(step_always, lambda _, after: is_unheard(after), asking, bfs()), lacks("deliver")),
    Fault("... of a run to a quiescent state", *VERDICT, "schedule=schedule[:-1]",
          found(quiescent, is_unheard, asking, bfs()), lambda verdict: len(verdict.schedule) < 3),
    Fault("a search under a timing drops the last step",
          "search.timing.strategy:TimedCheck._confirm", ": len(run.schedule)]", ":-1]",
          found(always, is_not_late, timed, RUNS), lacks("fire a slow")),
    Fault("a simulation drops the last step", "sim.run_series:RunSeries.failure",
          "= simulation.schedule", "= simulation.schedule[:-1]",
          found(always, is_not_late, asking, SIMULATED), lacks("fire a slow")),
    Fault("the simulation's shrinker drops the last step", "trace.timed.shrink:_Shrinker.run",
          "self.verdict(best) if best.schedule and is_better else self.broken",
          "replace(self.verdict(best), schedule=best.schedule[:-1])",
          shrunk(shrink_in_time, always, is_not_late, asking, SIMULATED), lacks("fire a slow")),
    Fault("the timed shrinker drops the last step", "search.timing.shrink:_Shrinker.verdict",
          "schedule=schedule,", "schedule=schedule[:-1],",
          shrunk(shrink, always, is_not_late, timed, RUNS), lacks("fire a slow")),
    Fault("a lasso's cycle is one step short", "search.liveness.walk:Walk.lasso",
          "(reset_texts)]), cycle", "(reset_texts)]), cycle - 1",
          found(eventually, stops, dial, bfs()), does_not_close),
    Fault("the shrinker cuts a step out of a cycle", "search.liveness.lassos:shrink_lasso",
          "shrinker.best._asdict()",
          "{'schedule': broken.schedule[:-1], 'cycle': broken.cycle - 1}",
          shrunk(shrink, eventually, stops, dial, bfs()), does_not_close),
    Fault("a lasso starves an action", "search.liveness.graph:FairnessObligations.starved",
          "return ", "return set() and ",
          found(eventually, stops, dial, uniform(runs=200, workers=1), can_stop=True)),
    Fault("a search crashes a node beyond the budget", *VERDICT,
          "schedule=(schedule[0].parse('crash b'), *schedule)",
          found(always, lambda world: world["a"].is_up, asking, bfs(), faults=Faults(crashes=1)),
          lambda verdict: sum(each.is_crash for each in verdict.schedule) > 1),
    Fault("`Declared` pauses a node that is not crashable", "model.declared:Declared.may_pause",
          "not faults.crashable or", "True or",
          found(always, is_heard_before_slow, timed, RUNS,
                faults=Faults(pauses=1, crashable=("a",)))),
    Fault("`Declared` doubles the greatest latency", "model.declared:Declared.latency_ns",
          "_in_ns(*self.timing.latency_of(source, target))",
          "_in_ns(self.timing.latency[0], 2 * self.timing.latency[1])",
          found(always, is_heard_before_slow, timed, bfs())),
    Fault("`Declared` forgets that messages must arrive", "model.declared:Declared.must_arrive",
          "not (self.timing is None or self.timing.loses)", "False",
          found(always, is_heard_before_slow, timed, bfs())),
    Fault("`Declared` halves the delays of timers", "model.declared:Declared.delay_ns",
          "return _in_ns(low, high)", "return _in_ns(low / 2, high / 2)",
          found(always, is_heard_before_slow, timed, RUNS)),
    Fault("`Declared` ignores `pause_max`", "model.declared:Declared.pause_max_ns",
          "self.faults.pause_max or ", "",
          found(always, is_heard_before_slow, timed, RUNS,
                faults=Faults(pauses=1, pause_max=1, crashable=("b",)))),
    Fault("`Declared` lets a simulated link be faster than the timing",
          "model.declared:Declared.bounded",
          "bounded_link(link, *self.latency_ns(source, target))", "link",
          found(always, is_heard_after_quick, timed, SIMULATED)),
    Fault("timers fire out of order", "search.timing.steps:Steps._window",
          "return now + low, now + high", "return now + low, now + 20 * high",
          found(always, is_quick_first, timed, RUNS)),
    Fault("the shrinker fires a timer early", "sim.replay.windows:WindowTimers.set",
          "self._local_time(now) + low", "self._local_time(now)",
          shrunk(shrink_in_time, always, is_not_late, asking, SIMULATED, latency=9.5),
          has_before("fire a slow", 10)),
    Fault("the shrinker delivers a message early", "sim.replay.windows:WindowRoute._travel",
          "min(max(limits.low, 1), limits.high)", "1",
          shrunk(shrink_in_time, always, is_unheard, asking, SIMULATED, latency=12),
          has_before("deliver", 12)),
    Fault("the shrinker withholds a message from `on_start`",
          "sim.replay.windows:WindowRoute._travel", "left + limits.high", "left + 9 * limits.high",
          shrunk(shrink_in_time, always, is_not_late, asking, SIMULATED), lacks("deliver")),
    Fault("the shrinker crosses a link that loses everything",
          "trace.timed.link_limits:Links.limits", "is_dead=is_dead", "is_dead=False",
          shrunk(shrink_in_time, always, is_unheard, retrying, SIMULATED), lacks("deliver a -> c")),
]  # fmt: skip

# -- planting --------------------------------------------------------------------------------------

# Each use of a checker, with a stub that accepts every run.
UNCHECKED = {
    "search.jobs.validate": lambda *_: None,
    "search.shrinking.shrink.first_valid": lambda run, *_: run,
    "trace.timed.shrink.first_valid": lambda run, *_: run,
    "search.timing.strategy.forbidden_by_timing": lambda *_: None,
    "search.zones.search.forbidden_by_timing": lambda *_: None,
}


@contextmanager
def planted(fault: Fault) -> Iterator[None]:
    """Give the function of `fault` the code of its edited copy."""
    function = resolve_name(f"happysim.{fault.function}")
    function = inspect.unwrap(getattr(function, "fget", function))
    source = textwrap.dedent(inspect.getsource(function))
    if fault.old not in source:
        sys.exit(f"{fault.function} no longer has `{fault.old}`; update the fault {fault.name!r}")
    edited = "from __future__ import annotations\n" + source.replace(fault.old, fault.new)
    module = compile(edited, f"<{fault.name}>", "exec")
    original = function.__code__
    codes = filter(inspect.iscode, module.co_consts)
    function.__code__ = next(code for code in codes if code.co_name == original.co_name)
    try:
        yield
    finally:
        function.__code__ = original


def gives_bad_run(fault: Fault) -> bool:
    verdict = fault.run()
    return verdict.broken and fault.is_bad(verdict)


def outcome(fault: Fault) -> str:
    """Return "rejected" if the checkers keep the bad run of `fault` from coming out."""
    if gives_bad_run(fault):
        return "the original gives a bad run"
    with planted(fault):
        with ExitStack() as stack:
            for name, stub in UNCHECKED.items():
                stack.enter_context(mock.patch(f"happysim.{name}", stub))
            if not gives_bad_run(fault):
                return "the fault has no effect"
        try:
            return "missed" if gives_bad_run(fault) else "rejected"
        except InternalError:
            return "rejected"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--first", type=int, metavar="N", help="plant only the first N faults")
    faults = FAULTS[: parse(parser, small="--first 5").first]
    rows = [[fault.name, outcome(fault)] for fault in faults]
    rejected = sum(result == "rejected" for _, result in rows)
    print(table([["fault", "its bad run is"], *rows]))
    print(f"{rejected} of {len(rows)} rejected")
    return int(rejected < len(rows))


if __name__ == "__main__":
    sys.exit(main())
