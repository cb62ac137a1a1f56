"""Suite: properties that belong together, and that pytest and `happysim check` expand."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import is_dataclass, replace
from typing import Any, NamedTuple

from happysim.sandbox.annotations import signature
from happysim.sandbox.function_marks import FunctionMark
from happysim.spec.declarations.call_sites import guarded_truth
from happysim.spec.declarations.records import declare_suite
from happysim.spec.property import Property, PropertyError, check_property
from happysim.spec.scenario import Scenario

# On the function of a suite's scenario: the attributes of its `Case` that have these names.
LEFT_OUT: FunctionMark[Mapping[str, str]] = FunctionMark("happysim_left_out", default={})
PREFLIGHT: FunctionMark[Callable[[], None] | None] = FunctionMark(
    "happysim_preflight", default=None
)
DURATION: FunctionMark[float] = FunctionMark("happysim_duration", default=0.0)
SEED: FunctionMark[int] = FunctionMark("happysim_seed", default=0)
STARTUP: FunctionMark[Startup | None] = FunctionMark("happysim_startup", default=None)
# On the same function: returns the text of each accessor's value for a server that is a program.
SERVER_VALUES: FunctionMark[Callable[[Any], dict[str, str]] | None] = FunctionMark(
    "happysim_server_values", default=None
)
# On the same function, if a built-in suite makes its worlds: whether that has the keyword `allows`.
TAKES_ALLOWS: FunctionMark[bool | None] = FunctionMark("happysim_takes_allows", default=None)
# On the same function: the budgets of the user's `faults=` that no scenario of its suite injects.
UNINJECTED: FunctionMark[tuple[str, ...]] = FunctionMark("happysim_uninjected", default=())

# The `detail` of the note on a proof that a suite has given up.
PROOF_LEFT_OUT = "happysim_left_out"
# The seed of `simulated` and `swarm` in Python, and that of suites and of all other strategies.
DEFAULT_SEEDS = 0, 1
# The argument of a suite's scenario that silences clients; see `suites/idle_clients.py`.
IDLE = "idle"
# Likewise the one that keeps idle programs from oversleeping; see `Startup.poll_seconds`.
EXACT_SLEEPS = "exact_sleeps"


class Startup(NamedTuple):
    """For timed runs of programs: their cluster's `timeout` in seconds, and a predicate on a world.

    `is_up` is true once the cluster has worked, as after its first election or commit. Shorter
    sleeps than `poll_seconds` may oversleep, so they are not time scales.

    If `reads` are given, which are the accessors of a server, the `styled_share` of the runs is
    of the styles in `sim/adversary/program_rounds.py`.

    `shared_probe`, if given, returns the `Probe` of the suite's first run, so that the scenario
    needs none of its own. It takes whether polls may oversleep.
    """

    timeout: float
    is_up: Callable[[Any], object]
    poll_seconds: float = 0.0
    reads: Sequence[Callable[[Any], object]] | None = None
    styled_share: float = 0.0
    shared_probe: Callable[[bool], Any] | None = None


class EmptySuiteError(PropertyError):
    """A suite has no members, for example because no scenario allows the given faults."""


class Suite:
    """A collection of properties, each named `invariant[scenario]`.

    Assign it to a variable of a module, and pytest and `happysim check` check each member, as in
    `mine.log_matching[3_nodes]`. `check(suite)` returns the worst of their verdicts.

    `suite.log_matching` is the suite of that invariant over all scenarios, and
    `suite["log_matching[3_nodes]"]` is one property. Iterating yields all of them.

    Args:
        name: What the suite checks, for messages.
        members: Properties with distinct names, or groups of them.
    """

    def __init__(self, name: str, members: Iterable[Property | Iterable[Property]]) -> None:
        self.name, self.module = name, _calling_module()
        self._members: dict[str, Property] = {}
        for group in members:
            for prop in group if isinstance(group, Iterable) else [group]:
                if self._members.setdefault(check_property(prop).name, prop) is not prop:
                    raise PropertyError(f"the suite {name} has two properties named {prop.name}")
        if not self._members:
            raise EmptySuiteError(f"the suite {name} has no properties, so it would check nothing")
        self.declaration = declare_suite(self)

    @property
    def invariants(self) -> tuple[str, ...]:
        """The names of the invariants, without their scenarios."""
        self.note_use()
        return tuple(dict.fromkeys(map(invariant_of, self._members)))

    @property
    def left_out(self) -> dict[str, str]:
        """The invariants, scenarios and keywords that the suite lacks, each with what it needs."""
        return {name: needs for each in self for name, needs in left_out_of(each.scenario).items()}

    def __iter__(self) -> Iterator[Property]:
        self.note_use()
        return iter(self._members.values())

    def note_use(self) -> None:
        """For the engine: mark the suite as used, so that it is not reported as discarded."""
        if self.declaration is not None:
            self.declaration.is_used = True

    def __bool__(self) -> bool:
        problem = "a suite is not a result; write `check(suite).holds`"
        return guarded_truth(sys._getframe(1), problem)

    def __len__(self) -> int:
        self.note_use()
        return len(self._members)

    def __getitem__(self, name: str) -> Property:
        if name not in self._members:
            alike = [
                each for each in self._members if invariant_of(each) == invariant_of(str(name))
            ]
            known = ", ".join(alike or self.invariants)
            raise PropertyError(f"the suite {self.name} has no property {name!r}; it has {known}")
        self.note_use()
        return self._members[name]

    def __getattr__(self, invariant: str) -> Suite:
        if invariant.startswith("_") or invariant not in self.invariants:
            known = "" if invariant.startswith("_") else f"; it has {', '.join(self.invariants)}"
            raise AttributeError(f"this suite has no invariant {invariant!r}{known}")
        return Suite(self.name, (each for each in self if invariant_of(each.name) == invariant))

    def __dir__(self) -> list[str]:
        return [*super().__dir__(), *self.invariants]

    def __repr__(self) -> str:
        return f"<Suite {self.name} of {len(self)} properties>"

    def without(self, *invariants: str) -> Suite:
        """Return the suite without these invariants, for a protocol that does not promise them."""
        for name in sorted(set(invariants) - set(self.invariants)):
            known = ", ".join(self.invariants)
            raise PropertyError(f"the suite {self.name} has no invariant {name!r}; it has {known}")
        return Suite(self.name, (e for e in self if invariant_of(e.name) not in invariants))

    def marked(self, *marks: Any, except_in: str | Iterable[str] = ()) -> Suite:
        """Return the suite with pytest marks on each member: `suite.marked(pytest.mark.slow)`.

        The members in the scenarios that `except_in` names get no marks.
        """
        spared = {except_in} if isinstance(except_in, str) else set(except_in)
        scenarios = dict.fromkeys(map(_scenario_of, self._members))
        for name in sorted(spared - set(scenarios)):
            known = ", ".join(filter(None, scenarios))
            raise PropertyError(f"the suite {self.name} has no scenario {name!r}; it has {known}")
        own = [getattr(each, "mark", each) for each in marks]
        members = (
            e if _scenario_of(e.name) in spared else replace(e, pytestmark=[*e.pytestmark, *own])
            for e in self
        )
        return Suite(self.name, members)


def invariant_of(name: str) -> str:
    """Return the name of a suite's member without its scenario: `safe` for `safe[3_nodes]`."""
    return name.rpartition("[")[0] or name


def scenario_name_of(prop: Property) -> str:
    """Return the name of all members in the scenario of `prop`, as in `raft[3_nodes]`, or ""."""
    invariant = invariant_of(prop.name)
    name = invariant.rpartition(".")[0] + prop.name.removeprefix(invariant)
    return name if prop.is_in_suite else ""


def _scenario_of(name: str) -> str:
    return name.removeprefix(invariant_of(name))[1:-1]


def members_in(name: str, value: object) -> Iterator[tuple[str, Property, Suite | None]]:
    """Yield the properties inside the variable `name`, with their full names and their suites.

    `value` may be a suite, or a list, tuple or dict of properties and suites.
    """
    if issubclass(type(value), Suite):
        assert isinstance(value, Suite)
        yield from ((f"{name}.{key}", each, value) for key, each in value._members.items())
    elif type(value) in (list, tuple, dict):
        members: Any = value
        for key, each in list(members.items() if type(value) is dict else enumerate(members)):
            if issubclass(type(each), Property):
                yield f"{name}[{key}]", each, None
            elif issubclass(type(each), Suite):
                yield from members_in(f"{name}[{key}]", each)


def is_of_suite(scenario: Scenario) -> bool:
    """Return whether `scenario` was created by `happysim.suites`, and not written by the user."""
    return scenario.function.__module__ == "happysim.suites"


def is_of_built_in_suite(scenario: Scenario) -> bool:
    """Return whether a built-in suite has created `scenario`, and not a `Case` of the user's."""
    return TAKES_ALLOWS.of(scenario.function) is not None


def _takes_idle(scenario: Scenario) -> bool:
    found = is_of_suite(scenario) and signature(scenario.function).parameters.get(IDLE)
    return getattr(found, "default", None) == ()


def optional_clients(scenario: Scenario) -> list[str]:
    """Return the clients that `scenario` can silence: its scripts, and the suite's own nodes."""
    processes = scenario.tables.processes if _takes_idle(scenario) else ()
    kinds = {each.name: getattr(each, "kind", None) for each in processes}
    return [name for name, e in kinds.items() if not e or "happysim.suites." in e.__module__]


def idle_in(scenario: Scenario) -> tuple[str, ...]:
    """Return the clients that are silenced in `scenario`."""
    return tuple(dict(scenario.arguments).get(IDLE, ())) if _takes_idle(scenario) else ()


def with_idle(scenario: Scenario, names: tuple[str, ...]) -> Scenario:
    """Return `scenario` with exactly the clients `names` silenced."""
    if idle_in(scenario) == names:
        return scenario
    arguments = sorted({**dict(scenario.arguments), IDLE: names}.items())
    return replace(scenario, arguments=tuple(each for each in arguments if each != (IDLE, ())))


def left_out_of(scenario: Scenario) -> Mapping[str, str]:
    """Return `Suite.left_out` for the suite that has created `scenario`, if any."""
    return LEFT_OUT.of(scenario.function)


def may_oversleep(scenario: Scenario) -> bool:
    """Return whether the programs of `scenario` oversleep, unless an argument forbids that."""
    startup = STARTUP.of(scenario.function)
    if startup is None or not startup.poll_seconds or dict(scenario.arguments).get(EXACT_SLEEPS):
        return False
    return EXACT_SLEEPS in signature(scenario.function).parameters


def with_own_seed(policy: Any, scenario: Scenario) -> Any:
    """Return `policy` with the `Case.seed` of `scenario` added to its seed, if both have one.

    A single run that the user asks for keeps its seed, so that it repeats the run that printed it.
    """
    if type(runs := getattr(policy, "runs", None)) is int and runs == 1:
        return policy
    own, seed = SEED.of(scenario.function), getattr(policy, "seed", None)
    if not own or not is_dataclass(policy) or seed is None:
        return policy
    changes = {"counts_up": True} if seed in DEFAULT_SEEDS and hasattr(policy, "counts_up") else {}
    return replace(policy, seed=seed + own, **changes)  # type: ignore[type-var]


def advice(scenario: Scenario, text: str, in_suite: str = "") -> str:
    """Return `text`, which advises a change to `scenario` or its property, if they are the user's.

    The user of a suite can change neither, and gets `in_suite` instead.
    """
    return in_suite if is_of_suite(scenario) else text


def _calling_module() -> str:
    """Return the name of the innermost module whose top-level code is running."""
    frame: Any = sys._getframe(1)
    while frame is not None and frame.f_code.co_name != "<module>":
        frame = frame.f_back
    return "" if frame is None else str(frame.f_globals.get("__name__", ""))
