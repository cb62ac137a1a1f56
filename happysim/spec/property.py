"""Property: a named condition over a scenario, and how its result is interpreted.

A property is a function of one world (`always`, `reachable`, `quiescent`) or of two
(`step_always`), a sequential specification for the history (`linearizable`), or a conjunction
(`together`). It returns True if it is satisfied, and otherwise False or a failure message; or it
uses `assert`. It may read only its worlds, and a search calls it once for each combination of the
values that it reads.

The engine evaluates a property with `judge`, which calls its function in a sandbox. `meaning` or
`meaning_of_error` then turns the result into None for a pass, or else into a message.
"""

from __future__ import annotations

import enum
import sys
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from importlib import import_module
from typing import Any, NoReturn

from happysim.errors import HappysimError, reads_clock
from happysim.model.program_control import STALE_CLOCK
from happysim.model.raised import Raised
from happysim.sandbox.function_marks import FunctionMark
from happysim.sandbox.internal_errors import raise_if_internal
from happysim.sandbox.rejecting_sandbox import property_sandbox
from happysim.sandbox.type_calls import redirect_type_calls
from happysim.sandbox.watchdog import end_if_out_of_memory
from happysim.spec.assertions.detection import is_failed_assertion, may_return_none, only_asserts
from happysim.spec.assertions.explanation import explain
from happysim.spec.declarations.call_sites import guarded_truth
from happysim.spec.declarations.records import Declaration, declare_property
from happysim.spec.failure_kinds import is_skipped
from happysim.spec.liveness.fairness import Fairness, Liveness, Strength
from happysim.spec.scenario import Scenario, ScenarioLike, scenario_of
from happysim.worlds.daemon_ends import cycle_of, ends_by_repeating
from happysim.worlds.past import pasts_of
from happysim.worlds.views.nodes_by_name import NodesByName
from happysim.worlds.world import World

NO_RAISE = "no_handler_raises"
# What a property returns: True, False, a failure message, or None if it uses `assert`.
Answer = bool | str | None

# Marks on the function of a property. Of `together`: the properties that it combines.
PARTS: FunctionMark[tuple[Property, ...]] = FunctionMark("happysim_parts", default=())
# Of `no_deadlock`.
FINDS_DEADLOCKS: FunctionMark[bool] = FunctionMark("happysim_finds_deadlocks", default=False)
# Of `converges`: its `Divergence`, from `liveness/divergence.py`.
DIVERGENCE: FunctionMark[Any] = FunctionMark("happysim_divergence", default=None)
# For simulations: whether the last step of the named process can have violated the property.
IS_NEWS: FunctionMark[Callable[[Any, str], bool] | None] = FunctionMark(
    "happysim_is_news", default=None
)


class PropertyError(HappysimError):
    """A property is defined incorrectly, raised an exception, or returned an invalid result.

    A failed assertion in a property is a violation, not an error.
    """

    def __init__(self, *args: object, of: Property | None = None) -> None:
        super().__init__(*args)
        self.of = of  # the property that was being evaluated

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), self.args  # A property is not sent between processes.


class Sort(enum.Enum):
    """The kind of a property, which determines when it is checked."""

    ALWAYS = "always"
    STEP_ALWAYS = "step_always"
    REACHABLE = "reachable"
    QUIESCENT = "quiescent"
    LINEARIZABLE = "linearizable"
    CONSISTENT = "consistent"
    ISOLATED = "isolated"
    NO_RAISE = "no_raise"
    MONITOR = "monitor"
    EVENTUALLY = "eventually"

    @property
    def is_of_runs(self) -> bool:
        """True if the property is about whole runs, not single states or steps."""
        return self in (Sort.MONITOR, Sort.EVENTUALLY)

    @property
    def is_of_goal(self) -> bool:
        """True if the property's function may be false in a state without a violation."""
        return self in (Sort.REACHABLE, Sort.EVENTUALLY)

    @property
    def is_of_clients(self) -> bool:
        """True if the property is only about the clients' history."""
        return self in (Sort.LINEARIZABLE, Sort.CONSISTENT, Sort.ISOLATED)


# A global, because looking up an enum member is slow in Python 3.11.
_REACHABLE = Sort.REACHABLE
# A pickled copy of this is another object, so a property is prepared again in each process.
_THIS_PROCESS = object()


@dataclass(eq=False)
class Property:
    """A named condition that is checked over a scenario.

    Create one with `always`, `step_always`, `reachable`, `quiescent`, `no_deadlock`, `eventually`,
    `leads_to`, `recovers`, `monitor` or `linearizable`, among others. Check it with `check`,
    `happysim check` or pytest.

    The function returns True if the condition is satisfied, and otherwise False or a message that
    says what is wrong. It can use `assert` or `pytest.fail` instead, and the verdict then shows the
    values as pytest does. The failed expression is evaluated again for that, so keep side effects
    out of it. Returning None passes only if the function, or a helper that it names, contains an
    assertion. An assertion that fails in `when=`, `within=`, `view=`, `is_hot` or a sequential
    specification is an error.

    The function must depend only on its worlds, because results are cached by the fields that it
    read. Use a `monitor` to keep state along a run. Calling a property calls its function.

    Attributes:
        sort: The kind of property.
        scenario: The `Scenario` that it is checked over.
        function: The decorated function.
        name: The name in reports, by default that of the function.
        must_break: True if a violation is expected. See `must_break`.
    """

    sort: Sort
    scenario: Scenario
    function: Callable[..., Any]
    name: str = ""
    must_break: bool = False
    # pytest stores marks here, for `@pytest.mark.slow` above or below our decorator.
    pytestmark: list[Any] = field(default_factory=list, repr=False)
    liveness: Liveness = field(default=Liveness(), repr=False)
    # For a case made by `parametrize`: the property that its file declares.
    case_of: Property | None = field(default=None, repr=False)
    # Whether it was collected from a `Suite`, and so is named `suite.invariant[scenario]`.
    is_in_suite: bool = field(default=False, repr=False)
    # Set if a module created it, or the property that it is a copy of, while it was imported.
    declaration: Declaration | None = field(default=None, repr=False)

    def __post_init__(self) -> None:
        self.name = self.name or getattr(self.function, "__name__", "property")
        self.__doc__ = self.function.__doc__
        self.scenario = self.scenario.keeping(pasts_of(self.function))
        if self.sort is not Sort.NO_RAISE:  # It is checked in the search of any other property.
            self.scenario = self.scenario.with_endless_daemons(self.is_of_liveness)
        self.sandbox = property_sandbox()
        self._prepared_in: object = None
        self._may_return_none = False
        self.declaration = declare_property(self, self.declaration)

    def __bool__(self) -> bool:
        problem = f"{self.name} is a property, not a result; write `check({self.name}).holds`"
        return guarded_truth(sys._getframe(1), problem)

    def prepare(self) -> None:
        """For the engine: mark the property as used, and patch the `type` calls in `function`.

        The patch makes `type(view)` return a node's own class. Call this before `function`. It
        cannot be done at construction, because helper functions may be defined after the property.
        """
        if self._prepared_in is not _THIS_PROCESS:
            redirect_type_calls([self.function, self.liveness.when, self.liveness.view])
            self._prepared_in = _THIS_PROCESS
            check_property(self)

    def __call__(self, *worlds: World) -> Any:
        self.prepare()
        return self.function(*worlds)

    def over(self, scenario: ScenarioLike, name: str = "", **arguments: Any) -> Property:
        """Return the same property over another scenario, such as one with a buggy variant.

        Args:
            scenario: The other scenario.
            name: The name of the new property, by default the same.
            arguments: Keyword arguments for the scenario.
        """
        return Property(
            sort=self.sort,
            scenario=scenario_of(scenario, arguments),
            function=self.function,
            name=name or self.name,
            liveness=self.liveness,
            declaration=self.declaration,
        )

    def assuming(self, *fair: Fairness | Strength) -> Property:
        """Return the same property under other fairness rules: `prop.assuming(patient("retry"))`.

        Raises:
            PropertyError: If this is not a liveness property or a monitor.
        """
        if not self.sort.is_of_runs:
            raise PropertyError(
                f"{self.name} is not a liveness property, so fairness does not apply to it"
            )
        return replace(self, liveness=replace(self.liveness, rules=Liveness.of(fair).rules))

    def check_in_time(self) -> None:
        """For the engine.

        Raise `PropertyError` if this property cannot be checked on a single simulated run.
        """
        if not self.liveness.can_simulate:
            raise PropertyError(
                f"{self.name} needs a search, such as by=bfs() or by=uniform(); in a simulation, "
                "use @eventually"
            )

    @property
    def is_of_liveness(self) -> bool:
        """True if this is a liveness property, which includes a monitor with `is_hot`."""
        if self.sort is Sort.MONITOR:
            return callable(getattr(self.function, "is_hot", None))
        return self.sort is Sort.EVENTUALLY

    @property
    def __name__(self) -> str:
        """The name of the property, because pytest only marks objects that have a `__name__`."""
        return self.name.strip("<>")

    @property
    def module(self) -> str:
        """The name of the module that defines the property."""
        return str(getattr(self.function, "__module__", ""))

    def __repr__(self) -> str:
        return f"<{self.sort.value} {self.name} over {self.scenario}>"

    def judge(self, *worlds: World) -> str | None:
        """For the engine: return None if `worlds` pass, and else a message, which may be empty.

        For `reachable`, None means that the world is *not* the goal. Raises `PropertyError`.
        """
        try:
            return self.ask(self.function, *worlds)
        except PropertyError as error:
            return noted(error, worlds[0])

    def ask(self, function: Callable[..., Any], *arguments: Any) -> str | None:
        """For the engine: call `function` in this property's sandbox, and interpret its result.

        Return None for a pass, and otherwise a message, as `judge` does.
        """
        if self._prepared_in is not _THIS_PROCESS:
            self.prepare()
        try:
            answer = self.sandbox.run(function, *arguments)
        except BaseException as error:
            return self.meaning_of_error(error, function)
        return self.meaning(answer, arguments[0])

    def meaning_of_error(self, error: BaseException, function: object) -> str | None:
        """For the engine: return the result of `judge` for an `error` that `function` has raised.

        A failed assertion counts as returning False. Raises `PropertyError` for other errors, and
        passes interrupts on.
        """
        end_if_out_of_memory(error)
        is_assertion = is_failed_assertion(error)
        if not is_assertion and not isinstance(error, Exception | SystemExit):
            raise error
        # A failed assertion in a `when=` predicate or a sequential specification is an error.
        is_own = function is self.function or self.sort is Sort.MONITOR
        if not is_assertion or not is_own or self.sort.is_of_clients:
            self.blame(error)
        if self.sort is not _REACHABLE:
            return self._violation(explain(error))
        if only_asserts(self.function):
            return None
        raise PropertyError(
            f"property {self.name}: {explain(error)}; a @reachable describes its goal either with "
            "asserts or with its return value, not both; to state an invariant, use @always",
            of=self,
        ) from error

    def blame(self, error: BaseException) -> NoReturn:
        """For the engine.

        Raise `PropertyError` for `error`, which one of this property's functions has raised.
        """
        raise_if_internal(error)
        if isinstance(error, PropertyError):
            error.of = self
            raise error  # From a part of `together`. Its message already names that part.
        if isinstance(error, HappysimError):
            raise PropertyError(f"property {self.name}: {error}", of=self) from error
        detail = f": {error}" if str(error) else ""
        raise PropertyError(
            f"property {self.name} raised {type(error).__name__}{detail}; a property returns True, "
            "False or a message that says what is wrong",
            of=self,
        ) from error

    def meaning(self, said: Any, world: NodesByName | None = None) -> str | None:
        """For the engine: convert what the function has `said` in `world` to None or a message.

        A message ends the search for this property. It reports a violation, or for `reachable`
        that the goal is reached.
        """
        if said is None and (self._may_return_none or self._asserts(world)):
            said = True
        is_reachable = self.sort is _REACHABLE
        if said is True:
            return self._violation("") if is_reachable else None
        if said is False:
            return None if is_reachable else self._violation("")
        if isinstance(said, str) and said and not is_reachable:
            return self._violation(said)
        hint = " (is a `return` missing?)" if said is None else ""
        wanted = "True, False or a message that says what is wrong"
        if is_reachable:
            wanted = "True or False"
        raise PropertyError(
            f"property {self.name} returned {said!r:.60}{hint}; return {wanted}", of=self
        )

    def _violation(self, message: str) -> str | None:
        """Return `message`, or None if failures of its kind are being skipped.

        Raises `PropertyError` if an old time alone may have caused it.
        """
        if not self.sort.is_of_goal and is_skipped(self, message):
            return None
        if self.sandbox.has_read_old_time and not (self.sort.is_of_goal or self.is_of_deadlock):
            raise PropertyError(f"{self.name} seems violated, but {STALE_CLOCK}", of=self)
        return message

    def _asserts(self, world: NodesByName | None) -> bool:
        """Return whether the function, or a helper that it names, contains an assertion."""
        by_name = {} if world is None else world.node_classes
        classes = [kind for kinds in by_name.values() for kind in kinds]
        self._may_return_none = may_return_none(self.function, classes)
        return self._may_return_none

    @property
    def is_of_deadlock(self) -> bool:
        """For the engine.

        True for `no_deadlock`, which is also checked if a client still awaits an answer.
        """
        return FINDS_DEADLOCKS.of(self.function)

    def applies_to(self, world: Any) -> bool:
        """For the engine: return whether a `quiescent` property is checked in `world`."""
        if self.is_of_deadlock:
            return bool(world.is_terminal)
        if ends_by_repeating(world):
            return world.is_quiescent and self._is_constant(world)
        return bool(world.is_quiescent) or self.has_diverged(world)

    def _is_constant(self, world: Any) -> bool:
        """Return whether it is true in `world`, or false in all the states that its daemons repeat.

        History variables are not tracked through those states, and might make it true.
        """
        if self.judge(world) is None:
            return True
        if world.tables.pasts is not None:
            return False
        return all(self.judge(repeated) is not None for repeated in cycle_of(world))

    @property
    def divergence(self) -> Any:
        """For the engine: the `Divergence` of `converges`, and None for any other property."""
        return DIVERGENCE.of(self.function)

    def has_diverged(self, world: Any) -> bool:
        """For the engine: return whether replicas differ for good in a busy `world`."""
        return self.divergence is not None and bool(self.divergence.is_permanent(world))

    def is_broken_by(self, raised: Raised) -> bool:
        """For the engine.

        Return whether an exception from a handler or a program violates this property.
        """
        return self.sort is Sort.NO_RAISE or (raised.is_deadlock and self.is_of_deadlock)


def noted(error: PropertyError, world: World) -> str:
    """Return the text of `error` as a violation's reason, or else raise it.

    It is a violation if the scenario of `world` collects errors (`Scenario.errors`).
    """
    end_if_out_of_memory(error)
    raise_if_internal(error)
    errors = getattr(getattr(world, "tables", None), "errors", None)
    # Under a timing, a search without times leaves a property that reads the time to the others.
    if errors is None or (reads_clock(error) and world.tables.declared.timing is not None):
        raise error
    errors[str(error)] = error
    return str(error)


def check_property(prop: object) -> Property:
    """Return `prop` and note that it is used. Raises `PropertyError` if it is not a property."""
    if not isinstance(prop, Property):
        if hasattr(type(prop), "invariants"):
            raise PropertyError(
                f'{prop!r} is not one property; pass a member, as in suite["name[scenario]"], or '
                "check all of them with check(suite)"
            )
        raise PropertyError(
            f"a {type(prop).__name__} is not a property; decorate the function with "
            "@always(scenario), @reachable(scenario) or another property decorator"
        )
    if prop.declaration is not None:
        prop.declaration.is_used = True
    return prop


def no_handler_raises(scenario: Scenario) -> Property:
    """Return the implicit property of every scenario: no handler raises an exception."""
    return Property(Sort.NO_RAISE, scenario, _no_raise, NO_RAISE)


def _no_raise(world: World) -> bool:
    return True


def __getattr__(name: str) -> Any:
    """Export `linearizable` lazily, so that its checker is imported only if it is used."""
    if name != "linearizable":
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return import_module("happysim.spec.linearizable").linearizable
