"""Scenario: a function that returns the initial state, with its arguments and search bounds."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field, fields, replace
from functools import cached_property
from types import CodeType
from typing import Any

from happysim.content.wrong_calls import keyword_advice, keywords_of
from happysim.errors import HappysimError, ScenarioError
from happysim.model.external_control import one_scenario
from happysim.model.faults import FAULT_LIMITS
from happysim.model.program_form import TIMED
from happysim.model.raised import AfterRaise, Tolerated
from happysim.model.site import (
    OLD_CLOCKS,
    OLD_NAMES,
    OLD_PACE,
    OLD_SEND_ORDER,
    OLD_STEPS,
    OLD_WAKES,
    RAISES_IF_ENDLESS,
    TOLERATED,
)
from happysim.model.start_names import crashes_of_start
from happysim.sandbox.annotations import signature
from happysim.sandbox.function_marks import FunctionMark
from happysim.sandbox.intercept import watch
from happysim.sandbox.lazy_imports import resolve_lazy_imports
from happysim.sandbox.ownership import Ownership
from happysim.spec.constraint import combined, parts_of
from happysim.spec.determinism.scenario_sandbox import ScenarioSandbox
from happysim.worlds.builders import builders_of
from happysim.worlds.past import Past
from happysim.worlds.prefix_pasts import renumber_with_prefix
from happysim.worlds.program_forms import in_form, with_endless_daemons
from happysim.worlds.start_crashes import with_crashed_starts
from happysim.worlds.tables.renumber import (
    loosened,
    renumber,
    with_failure_rules,
    with_faults,
    with_pasts,
)
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World


class Turn(float):
    """A `Bounds.seconds` by which the runner shares its time, for a search without a time limit."""


@dataclass(frozen=True)
class Bounds:
    """The search options that a `Policy` receives. None means no limit.

    The first seven and `assuming` are the arguments of `bounded`.

    Attributes:
        max_depth: The depth bound.
        max_worlds: The budget of distinct states.
        seconds: The time budget.
        memory_mib: The memory budget.
        within: The state constraint. In the bounds that a `Policy` receives, it also rejects the
            states that `assuming` rejects.
        by: The search strategy.
        unknown_passes: Whether an `Unknown` verdict passes.
        history: Whether the history is part of the state. None means only if a property reads it.
        symmetry: Whether to use symmetry reduction.
        uses_up: Whether delivering an ignored message is a step. None means only if quiescent
            states are checked.
        coverage: Whether to measure coverage.
        samples: The limit on samples of a program's large random draws.
        all_crashes: Whether to explore crashes that differ from others only in the messages in
            flight. `uses_up` implies it.
        budget: For the engine: the `Budget` that the default strategy gets without other limits.
        assuming: The assumption on states.
        constrained: For the engine: the parts of a state that `within` is known to read.
        needs_hashes: For the engine: whether to hash each state of a program's failing run.
    """

    max_depth: int | None = None
    max_worlds: int | None = None
    seconds: float | None = None
    memory_mib: float | None = None
    within: Callable[[World], bool] | None = None
    by: Any = None
    unknown_passes: bool = False
    history: bool | None = None
    symmetry: bool = True
    uses_up: bool | None = None
    coverage: bool = False
    samples: int | None = None
    all_crashes: bool = False
    budget: Any = field(default=None, compare=False, repr=False)
    assuming: Callable[[World], bool] | None = None
    constrained: frozenset[str] = field(default=frozenset(), compare=False, repr=False)
    needs_hashes: bool = field(default=False, compare=False, repr=False)

    @property
    def constraint(self) -> Callable[[World], bool] | None:
        """For the engine: `within` and `assuming` as one function, or None if there is neither."""
        return combined(self.within, self.assuming)

    @property
    def assumption(self) -> Callable[[World], bool] | None:
        """For the engine: the state constraint of runs that may leave `within`, or None."""
        return combined(None, self.assuming)

    @property
    def has_size_bound(self) -> bool:
        """For the engine: True if the user has given `within`, and not only `assuming`."""
        within, _ = parts_of(self.within)
        return within is not None

    @property
    def has_time_limit(self) -> bool:
        """For the engine: whether `seconds` is the user's limit, and not only a `Turn`."""
        return self.seconds is not None and not isinstance(self.seconds, Turn)

    def seeing_messages(self, tables: Tables) -> Bounds:
        """For the engine: return the bounds for a search that reads the messages in flight."""
        # On a duplicating network, every message stays in flight, ignored or not.
        uses_up = True if tables.network.kind == "unordered" else self.uses_up
        return replace(self, uses_up=uses_up, all_crashes=True)


# On the function of a scenario: the arguments of its `@bounded`.
BOUNDS: FunctionMark[Bounds | None] = FunctionMark("happysim_bounds", default=None)


class SuppliedName(str):
    """The name of a scenario's argument that a test supplies, such as the value of a fixture.

    A trace that names its test leaves such an argument out, so a replay gets its present value. The
    mark is on the name, so that it survives each copy of the scenario.
    """

    __slots__ = ()


@dataclass(frozen=True)
class Scenario:
    """A function that creates the initial state, together with its arguments.

    Properties create this from the function that you pass to them.

    Attributes:
        function: Returns a `World`, or a dict of several initial states by name.
        arguments: The keyword arguments for `function`, as pairs of name and value.
        loose: If True, all fault budgets are unlimited, as in a simulation.
    """

    function: Callable[..., World | Mapping[str, World]]
    arguments: tuple[tuple[str, Any], ...] = field(default=())
    loose: bool = False
    # A misbehaving handler or property normally ends the search with an error. If this is a dict,
    # it yields a counterexample instead, and the dict maps its reason to the error.
    errors: dict[str, HappysimError] | None = field(default=None, compare=False, repr=False)
    # How its programs are mapped to nodes, if a trace from an earlier release specifies that.
    form: str = field(default="", compare=False, repr=False)
    # For a trace of an earlier release: an object's monotonic clock shows the date, and a tick
    # advances no clock that has not been read yet.
    has_old_clocks: bool = field(default=False, compare=False, repr=False, kw_only=True)
    # For a trace of an earlier release: the programs of a suite pause at every lock and poll on
    # time, and their clients do not wait between calls.
    has_old_pace: bool = field(default=False, compare=False, repr=False, kw_only=True)
    # For a trace of an earlier release: a program's steps and states name a comprehension, such as
    # `<listcomp>`, instead of the function around it.
    has_old_names: bool = field(default=False, compare=False, repr=False, kw_only=True)
    # For a trace of an earlier release: a simulated program's draws come from a single stream.
    has_old_draws: bool = field(default=False, compare=False, repr=False, kw_only=True)
    # For a trace of an earlier release: a crash numbers the sends of an external node in the order
    # in which its process printed them.
    has_old_send_order: bool = field(default=False, compare=False, repr=False, kw_only=True)
    # For a trace of an earlier release: a handler goes on in the step that wakes or starts it.
    has_old_wakes: bool = field(default=False, compare=False, repr=False, kw_only=True)
    # For a trace of an earlier release: only a declared client pauses before a `host.invoke`, the
    # start of a connected object has one sync, and no set of an object keeps the order of a list.
    has_old_steps: bool = field(default=False, compare=False, repr=False, kw_only=True)
    # Whether daemons go on after the other programs have ended, as liveness assumes.
    is_endless: bool = field(default=False, compare=False, repr=False, kw_only=True)
    # Whether an exception ends a run, or crashes its node.
    after_raise: AfterRaise = field(default=AfterRaise.END, repr=False, kw_only=True)
    # The CPU seconds after which a handler of a node raises; see `step/call_limit.py`.
    call_seconds: float | None = field(default=None, repr=False, kw_only=True)
    # For a trace of an earlier release: the errors that are no failures.
    tolerated: Tolerated = field(default=Tolerated.NOTHING, compare=False, repr=False, kw_only=True)
    # Whether each step of programs looks ahead, and fails if one of them can never terminate.
    raises_if_endless: bool = field(default=False, repr=False, kw_only=True)
    # Lower budgets than its function declares, by name; see `runner/fewer_faults.py`.
    fault_limits: tuple[tuple[str, int], ...] = field(default=(), repr=False, kw_only=True)
    # By program: why its states may not be merged, once a search has found that.
    kept_apart: dict[str, str] = field(default_factory=dict, compare=False, repr=False)
    # The ghost state that its properties read.
    pasts: tuple[Past[Any], ...] = field(default=(), compare=False, repr=False)

    def keeping(self, pasts: Iterable[Past[Any]]) -> Scenario:
        """For the engine: return a scenario that also tracks the history variables `pasts`."""
        every = tuple(dict.fromkeys((*self.pasts, *pasts)))
        return self if every == self.pasts else replace(self, pasts=every)

    def collecting_errors(self) -> Scenario:
        """For the engine: return a scenario in which errors of user code count as violations."""
        return replace(self, errors={})

    def with_endless_daemons(self, is_endless: bool) -> Scenario:
        """For the engine: return a scenario whose daemons go on forever, or else stop."""
        if is_endless == self.is_endless:
            return self
        made = replace(self, is_endless=is_endless)
        if "worlds" in vars(self) and not self.tables.has_programs:
            vars(made)["worlds"] = self.worlds
        return made

    @property
    def has_failure_rules(self) -> bool:
        """For the engine: whether an exception crashes its node, or a handler's time is limited."""
        return self.after_raise is not AfterRaise.END or self.call_seconds is not None

    def loosened(self) -> Scenario:
        """For the engine: return a copy with unlimited fault budgets, as in a simulation."""
        return replace(self, loose=True)

    def loosened_with_programs(self) -> Scenario:
        """For the engine: like `loosened`, but with the programs that its own simulations have.

        They are not prepared again, and keep their cached steps.
        """
        made = self.loosened()
        vars(made)["worlds"] = made._numbered(self.worlds)
        vars(made).update(is_drawn=self.is_drawn, builders=self.builders)
        return made

    def renew(self) -> None:
        """Discard the cached states and steps, for example because the code has changed."""
        vars(self).pop("worlds", None)

    def share_steps(self, other: Scenario) -> None:
        """For the engine: use the cached states and steps of `other`, if it has the same ones."""
        if all(getattr(self, part.name) == getattr(other, part.name) for part in fields(self)):
            vars(self)["worlds"] = other.worlds

    def __getstate__(self) -> dict[str, Any]:
        """Pickle without the worlds, because another process creates its own."""
        return {
            name: each for name, each in vars(self).items() if name not in ("worlds", "builders")
        }

    @property
    def own_arguments(self) -> tuple[tuple[str, Any], ...]:
        """For the engine: the arguments that no test supplies."""
        return tuple(each for each in self.arguments if not isinstance(each[0], SuppliedName))

    def afresh(self) -> Scenario:
        """For the engine: return a copy of the scenario without cached states and steps."""
        return replace(self)

    def with_new_tables(self) -> Scenario:
        """For the engine.

        Return the scenario with the same worlds and programs, but no cached handler calls.
        """
        old = self.tables
        made, tables = replace(self), with_faults(old, old.faults)
        tables.share_settings_of(old)
        vars(made)["worlds"] = {name: renumber(each, tables) for name, each in self.worlds.items()}
        return made

    @property
    def tables(self) -> Tables:
        """For the engine: the numbering and the cached steps, which all initial states share."""
        return next(iter(self.worlds.values())).tables

    @property
    def name(self) -> str:
        """The module and the name of the function, joined by a colon."""
        return f"{self.function.__module__}:{self.function.__qualname__}"

    def __str__(self) -> str:
        arguments = ", ".join(
            f"{key}={value.__name__ if isinstance(value, type) else repr(value)}"
            for key, value in self.arguments
        )
        return f"{self.function.__qualname__}({arguments})"

    @property
    def bounds(self) -> Bounds:
        """The bounds that `@bounded` set on the function."""
        return BOUNDS.of(self.function) or Bounds()

    def check_arguments(self, more_may_come: bool = False) -> None:
        """For the engine: raise `ScenarioError` if the function cannot take the arguments.

        With `more_may_come`, missing arguments are allowed.
        """
        try:
            declared = signature(self.function)
            (declared.bind_partial if more_may_come else declared.bind)(**dict(self.arguments))
        except TypeError as error:
            raise ScenarioError(
                f"{self}: wrong arguments for the scenario: {error}; {self._advice_on_arguments()}"
            ) from None

    def _advice_on_arguments(self) -> str:
        known = keywords_of(self.function)
        for name, _ in self.arguments:
            if name not in known:
                remedy = f"remove it, or give {self.function.__name__} a parameter `{name}`"
                return keyword_advice(name, known, is_setup=True) or remedy
        return (
            "pass them to the property, as in @always(scenario, key=value), or give them defaults"
        )

    @cached_property
    def is_drawn(self) -> bool:
        """For the engine: whether the initial states were created with unseeded randomness."""
        return False

    @cached_property
    def builders(self) -> tuple[CodeType, ...]:
        """For the engine: the functions that have built the first of `worlds`, once it exists."""
        return ()

    def _in_form(self, world: World) -> World:
        form = self.form or (TIMED if self.loose else "")
        if self.is_endless and not self.loose:
            endless = with_endless_daemons(world, form)
            if endless is not None:
                return endless
        return in_form(world, form) if form else world

    @cached_property
    def worlds(self) -> dict[str, World]:
        """The initial states by name. A single one has an empty name.

        Those in which a node has crashed inside its first `on_start` come last.

        Raises:
            ScenarioError: If the function needs other arguments, or does not return worlds.
        """
        self.check_arguments()
        resolve_lazy_imports(Ownership.of(self.function))
        watch()
        sandbox = ScenarioSandbox(self.function)
        clocks, pace = OLD_CLOCKS.set(self.has_old_clocks), OLD_PACE.set(self.has_old_pace)
        names = OLD_NAMES.set(self.has_old_names)
        send_order = OLD_SEND_ORDER.set(self.has_old_send_order)
        wakes = OLD_WAKES.set(self.has_old_wakes)
        steps = OLD_STEPS.set(self.has_old_steps)
        fault_limits = FAULT_LIMITS.set(self.fault_limits)
        tolerated = TOLERATED.set(self.tolerated)
        raises_if_endless = RAISES_IF_ENDLESS.set(self.raises_if_endless)
        try:
            with one_scenario():
                made = sandbox.run(dict(self.arguments))
        finally:
            OLD_CLOCKS.reset(clocks)
            OLD_PACE.reset(pace)
            OLD_NAMES.reset(names)
            OLD_SEND_ORDER.reset(send_order)
            OLD_WAKES.reset(wakes)
            OLD_STEPS.reset(steps)
            FAULT_LIMITS.reset(fault_limits)
            TOLERATED.reset(tolerated)
            RAISES_IF_ENDLESS.reset(raises_if_endless)
        vars(self)["is_drawn"] = "chance" in sandbox.kinds
        worlds = made if isinstance(made, Mapping) else {"": made}
        for world in worlds.values():
            if not isinstance(world, World):
                raise ScenarioError(
                    f"{self} returned a {type(world).__name__}, not a World; "
                    "end it with `return World.of(...)`, or return several by name: "
                    '{"empty": World.of(...), ...}'
                )
        if not worlds:
            raise ScenarioError(f"{self} returned no worlds; return at least one")
        vars(self)["builders"] = builders_of(next(iter(worlds.values())).tables)
        worlds, gap = with_crashed_starts(worlds)
        numbered = self._numbered(worlds)
        next(iter(numbered.values())).tables.start_gap = gap
        return numbered

    @property
    def given_worlds(self) -> dict[str, World]:
        """For the engine: the `worlds` that the function has returned, without crashed starts."""
        return {name: world for name, world in self.worlds.items() if not crashes_of_start(name)}

    def _numbered(self, worlds: Mapping[str, World]) -> dict[str, World]:
        """Return the initial states `worlds` in their form, and in one new set of tables."""
        worlds = {name: self._in_form(each) for name, each in worlds.items()}
        for world in worlds.values():
            if self.has_old_draws and world.tables.programs is not None:
                world.tables.programs.draws_by_site = False
        first = next(iter(worlds.values()))
        name, times = Counter(map(str, worlds)).most_common(1)[0]
        if times > 1:
            raise ScenarioError(
                f"{self} uses the name {name!r} twice; names of initial states are compared as "
                "strings"
            )
        for site in (each.site for each in first.tables.processes):
            if site.initial_delays is None:
                site.initial_delays = dict(site.delays)
        tables = loosened(first.tables) if self.loose else first.tables
        if self.has_failure_rules:
            tables = with_failure_rules(tables, self.after_raise, self.call_seconds)
        tables = with_pasts(tables, self.pasts)
        if tables.in_use:
            # A world that was created earlier has cached steps of code that may have changed.
            tables = with_faults(tables, tables.faults)
        tables.in_use = True
        tables.has_prefix = all(
            world.tables.first and world.numbers != world.tables.first for world in worlds.values()
        )
        tables.fault_budgets.has_start_crashes = tables.has_deferred_start and not tables.has_prefix
        tables.errors, tables.kept_apart = self.errors, self.kept_apart
        tables.assumption = None if self.loose else self.bounds.assuming
        if tables.programs is not None:
            tables.programs.keep_apart(self.kept_apart)
        # A built-in suite counts its evidence from the state at which its search starts.
        is_of_suite = self.function.__module__ == "happysim.suites"
        moved = renumber if is_of_suite else renumber_with_prefix
        return {
            str(name): world if world.tables is tables else moved(world, tables, self.loose)
            for name, world in worlds.items()
        }


ScenarioLike = Callable[..., World | Mapping[str, World]] | World | Scenario


def scenario_of(what: object, arguments: Mapping[str, Any] | None = None) -> Scenario:
    """Return the scenario for `what`: a function, a `World` or a `Scenario`."""
    if isinstance(what, Scenario):
        if not arguments:
            return what
        merged = {**dict(what.arguments), **arguments}
        return Scenario(what.function, tuple(sorted(merged.items())))
    if isinstance(what, World):
        world = what
        if arguments:
            names = ", ".join(arguments)
            raise ScenarioError(f"a World takes no arguments ({names}); pass a function instead")

        def given() -> World:
            return world

        given.__qualname__ = "world"
        return Scenario(given)
    if isinstance(getattr(what, "scenario", None), Scenario):
        raise ScenarioError(
            f"{what!r} is a property, where its scenario is expected; pass the scenario first, as "
            "in explore(scenario, prop), or write check(prop)"
        )
    # The first is the mark of pytest 8.4 and later.
    if hasattr(what, "_fixture_function_marker") or hasattr(what, "_pytestfixturefunction"):
        raise ScenarioError(
            "a scenario is a plain function, which happysim calls itself; remove @pytest.fixture. "
            "Under pytest, its parameters may still name fixtures"
        )
    if callable(what):
        if not hasattr(what, "__qualname__"):
            raise ScenarioError(
                f"a scenario needs a name, and a {type(what).__name__} has none; write a def, and "
                "pass its arguments to the property: @always(scenario, key=value)"
            )
        made = Scenario(what, tuple(sorted((arguments or {}).items())))
        # Missing arguments may come later: from `over`, `parametrize` or a swarm.
        if made.arguments:
            made.check_arguments(more_may_come=True)
        return made
    raise ScenarioError(
        f"a scenario is a function that returns a World, not a {type(what).__name__}; pass the "
        "function itself, as in @always(cluster) for `def cluster(): return World.of(...)`"
    )
