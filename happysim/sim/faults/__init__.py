"""Fault injection for simulations: the `Fault` interface, and `network`, `node` and `disk` faults.

A fault is a value. `begin` injects it and returns a function that ends it. Faults end
independently, so two overlapping partitions heal one by one. In a random schedule, an omitted node
name is drawn each time.

A fault sees the run only through `FaultTarget`. To add one, write its class and export it from
`happysim.faults`. `OfNode` here, and `OfRoute` and `Cut` in `network.py`, are common base classes.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Container, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from fractions import Fraction
from typing import Any, ClassVar, Protocol

from happysim.content.prng import Random
from happysim.errors import ScenarioError
from happysim.model.choice import Kind
from happysim.model.crash_point import CrashPoint, HandlerRun
from happysim.model.disk import DiskFault
from happysim.model.fault_steps import FaultStep, Reset
from happysim.model.link import Link
from happysim.model.node import Node
from happysim.sim.runtime.disk import LiveDisk
from happysim.sim.runtime.event_queue import EventQueue
from happysim.sim.runtime.node import Interrupt, LiveNode, StepDetails

End = Callable[[], None]
Amount = float | Fraction | tuple[float, float]
# A drawn amount is a multiple of a millionth of its range, so that it is exact.
_GRAINS = 1_000_000
_FAR = 1e12


class FaultTarget(Protocol):
    """The part of a `Simulation` that a fault may use. `Simulation` documents the methods."""

    event_queue: EventQueue

    @property
    def processes(self) -> Mapping[str, object]: ...
    @property
    def nodes(self) -> Sequence[LiveNode]: ...
    def node(self, name: str, what: str) -> LiveNode: ...
    def check_names(self, names: Iterable[str], what: str) -> None: ...
    def check_declared(self, budget: str, what: str) -> None: ...
    def check_connections(self, what: str) -> None: ...
    def note(self, kind: Kind, text: str, name: str = "", /) -> None: ...
    def record(self, step: FaultStep) -> None: ...

    def crash(self, name: str) -> None: ...
    def restart(self, name: str, disk: DiskFault | str = "") -> None: ...
    def upgrade(self, name: str, to: type[Node]) -> None: ...
    def pause(self, name: str) -> None: ...
    def resume(self, name: str) -> None: ...
    def slow(self, name: str, lag_ns: int) -> None: ...
    def turn_clock(
        self, name: str, *, jump_ns: int = 0, drift_more: Fraction | int = 0, stops: int = 0
    ) -> None: ...
    def set_wall_clock(self, name: str, jump_ns: int) -> None: ...
    def disk(self, name: str) -> LiveDisk: ...

    def watch(self, live: LiveNode, interrupt: Interrupt | None) -> None: ...
    def drawn_spared(self, name: str, kept: Collection[str] = ()) -> tuple[str, ...]: ...
    def crash_inside(
        self, live: LiveNode, step: StepDetails, run: HandlerRun, point: CrashPoint
    ) -> None: ...
    def cut(self, pairs: Sequence[tuple[str, str]], text: str, /) -> None: ...
    def mend(self, pairs: Sequence[tuple[str, str]], text: str, /) -> None: ...
    def reset(self, name: str, peer: str) -> None: ...
    def possible_resets(self) -> Sequence[Reset]: ...
    def clog(self, source: str, target: str) -> None: ...
    def release(self, source: str, target: str) -> None: ...
    def echo(self, source: str, target: str) -> None: ...
    def replay(self, source: str, target: str) -> None: ...
    def degrade(self, source: str, target: str, link: Link) -> None: ...
    def restore(self, source: str, target: str, link: Link) -> None: ...


class Fault(Protocol):
    """The base class of faults for simulations. A subclass needs only `begin`.

    Inject a fault with `at` or `randomly`, or by hand with `end = fault.begin(simulation)`. A
    subclass may also define:

    - `aimed(simulation, random, name)`: return a fault that hits the node `name`, for
      `randomly(..., at_work=True)`.
    - `outlast(simulation, core)`: continue the fault for the other nodes, after it was ended to
      heal the nodes in `core` for a liveness check.
    - `needs_disk`: true if the nodes need simulated disks.
    - `interrupts`: true if it crashes its `node`, possibly inside a handler.

    Shrinking does not move user-defined faults in time, because they may depend on it.
    """

    def check(self, simulation: FaultTarget) -> None:
        """Raise `ScenarioError` if the fault names something that `simulation` does not have."""

    def drawn(self, simulation: FaultTarget, random: Random) -> Fault | None:
        """Return the fault with its omitted names drawn from `random`, or None to skip it now."""
        return self

    def begin(self, simulation: FaultTarget) -> End:
        """Inject the fault into `simulation` now, and return a function that ends it."""
        raise NotImplementedError

    def spares(self, simulation: FaultTarget, names: Container[str]) -> bool:
        """Return whether the fault affects neither `names` nor the messages between them."""
        return False


def aimed(fault: Fault, simulation: FaultTarget, random: Random, name: str) -> Fault | None:
    """Return `fault` with its omitted names chosen so that it hits node `name`.

    A fault that has neither an `aimed` method nor an empty `node` draws its names at random, as
    usual. None means that the fault cannot be injected now.
    """
    how = getattr(fault, "aimed", None)
    if how is not None:
        made: Fault | None = how(simulation, random, name)
        return made
    if getattr(fault, "node", None) == "":
        fault = replace(fault, node=name)  # type: ignore[type-var]
    return fault.drawn(simulation, random)


# -- helpers for node faults ---------------------------------------------------------------------


def check_amount(amount: object, what: str, least: float | None = None) -> None:
    """Raise `ScenarioError` unless `amount` is a number or a range, and not below `least`."""
    ends = amount if isinstance(amount, tuple) else (amount, amount)
    numbers = all(
        isinstance(each, int | float | Fraction) and not isinstance(each, bool) for each in ends
    )
    if not numbers or len(ends) != 2 or not -_FAR < ends[0] <= ends[1] < _FAR:
        raise ScenarioError(
            f"{what}: {amount!r} is not an amount; give a number, or a range (low, high)"
        )
    if least is not None and ends[0] < least:
        raise ScenarioError(f"{what}: {amount!r} is less than {least}")


def exactly(amount: Amount) -> Fraction:
    """Convert `amount` to a `Fraction` as written, so that 0.1 is exactly a tenth."""
    assert not isinstance(amount, tuple)
    return amount if isinstance(amount, Fraction) else Fraction(repr(amount))


def drawn_amount(amount: Amount, random: Random) -> float | Fraction:
    """Return `amount` or, if it is a range, a value drawn from it."""
    if not isinstance(amount, tuple):
        return amount
    low, high = exactly(amount[0]), exactly(amount[1])
    return low + (high - low) * random.below(_GRAINS + 1) / _GRAINS


class OfNode:
    """The base class of faults that have a node name, and possibly an amount to draw."""

    node: str
    amount: ClassVar[str] = ""  # the name of the field that holds the amount
    least: ClassVar[float | None] = None
    draws_once: ClassVar[bool] = True  # if false, each effect draws its own amount
    declared: ClassVar[tuple[str, ...]] = ()  # the fields of Faults that a replay needs

    def check(self, simulation: FaultTarget) -> None:
        if self.node:
            simulation.node(self.node, str(self))
        if self.amount:
            what = f"{type(self).__name__}({self.amount}=...)"
            check_amount(getattr(self, self.amount), what, self.least)
        for budget in self.declared:
            simulation.check_declared(budget, str(self))

    def drawn(self, simulation: FaultTarget, random: Random) -> Fault | None:
        names = [self.node] if self.node else [n.name for n in simulation.nodes if self.fits(n)]
        if not names:
            return None
        changes: dict[str, Any] = {"node": random.choice(names)}
        if self.amount and self.draws_once:
            changes[self.amount] = drawn_amount(getattr(self, self.amount), random)
        made: Fault = replace(self, **changes)  # type: ignore[type-var]
        return made

    def fits(self, node: LiveNode) -> bool:
        """Return whether the fault can be injected into `node` now."""
        return True

    def spares(self, simulation: FaultTarget, names: Container[str]) -> bool:
        return self.node not in names

    def begin(self, simulation: FaultTarget) -> End:
        raise NotImplementedError


@dataclass(eq=False)
class _Hold:
    """One fault's hold on a crashed or paused node, and the function that releases the node."""

    release: Callable[[], None]


def hold_node(live: LiveNode, release: Callable[[], None], *, is_plain: bool = False) -> End:
    """Register a fault that keeps the node `live` down or paused; return a function that ends it.

    Of overlapping faults, the last to end calls its `release`, which restarts or resumes the node.
    One that ends earlier hands its `release` to the others, so that its disk fault or upgrade still
    happens, unless it has neither (`is_plain`). If something else has restarted or resumed the node
    meanwhile, ending the fault does nothing.
    """
    holds, own = live.holds, _Hold(release)
    holds.append(own)

    def end() -> None:
        if own in holds:
            holds.remove(own)
            if not holds:
                own.release()
            elif not is_plain:
                for other in holds:
                    other.release = own.release

    return end
