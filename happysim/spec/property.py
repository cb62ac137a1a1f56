"""Property: a named judgement over a scenario.

A property is a function of one world (`always`, `reachable`, `quiescent`), of two (`step_always`),
a sequential object that the history must fit (`linearizable`), or several properties at once
(`together`). It returns True if all is well, and otherwise False or a text that says what is wrong;
or it asserts. It reads worlds and nothing else, and a search calls it once for each combination of
what it has read.
"""

from __future__ import annotations

import enum
import inspect
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from importlib import import_module
from typing import Any, NoReturn

from happysim.errors import HappysimError
from happysim.model.raised import Raised
from happysim.sandbox.refusal import refusal_of_judges
from happysim.sandbox.type_calls import redirect_type_calls
from happysim.spec.assertion_text import explain
from happysim.spec.assertions import is_failed_assertion, may_return_none, only_asserts
from happysim.spec.fairness import Fairness, Liveness, Strength
from happysim.spec.scenario import Scenario, ScenarioLike, scenario_of
from happysim.worlds.nodes_by_name import NodesByName
from happysim.worlds.world import World

NO_RAISE = "no_handler_raises"
# What a property returns: True, False, a failure message, or None if it uses `assert`.
Answer = bool | str | None


class PropertyError(HappysimError):
    """A property raised, or returned something that is no judgement."""

    def __init__(self, *args: object, of: Property | None = None) -> None:
        super().__init__(*args)
        self.of = of  # the property that was being asked

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), self.args  # a property does not travel between processes


class Sort(enum.Enum):
    """When a property is judged."""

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
        """True for what is judged of a run as it unfolds, and not of single worlds or steps."""
        return self in (Sort.MONITOR, Sort.EVENTUALLY)

    @property
    def is_of_clients(self) -> bool:
        """True for what is judged of the clients' history alone."""
        return self in (Sort.LINEARIZABLE, Sort.CONSISTENT, Sort.ISOLATED)


# By a name of its own: Python 3.11 takes long to look a member of an enum up.
_REACHABLE = Sort.REACHABLE
# A pickled copy of this is another object, so a property is prepared again in each process.
_THIS_PROCESS = object()


@dataclass(eq=False)
class Property:
    """A named judgement over a scenario. Make one with the decorators of this file."""

    sort: Sort
    scenario: Scenario
    function: Callable[..., Any]
    name: str = ""
    must_break: bool = False
    # Where pytest keeps the marks of what it marks: `@pytest.mark.slow`, above or below ours.
    pytestmark: list[Any] = field(default_factory=list, repr=False)
    liveness: Liveness = field(default=Liveness(), repr=False)
    # Of a case that `parametrize` makes: the property as its file states it.
    case_of: Property | None = field(default=None, repr=False)

    def __post_init__(self) -> None:
        self.name = self.name or getattr(self.function, "__name__", "property")
        self.__doc__ = self.function.__doc__
        self._surroundings = refusal_of_judges()
        self._prepared_in: object = None
        self._may_return_none = False

    def prepare(self) -> None:
        """For the engine: call before `function`. Its helpers may be defined after the property."""
        if self._prepared_in is not _THIS_PROCESS:
            redirect_type_calls([self.function, self.liveness.when, self.liveness.view])
            self._prepared_in = _THIS_PROCESS

    def __call__(self, *worlds: World) -> Any:
        self.prepare()
        return self.function(*worlds)

    def over(self, scenario: ScenarioLike, name: str = "", **arguments: Any) -> Property:
        """The same judgement over another scenario, for instance one with a broken variant."""
        made = scenario_of(scenario, arguments)
        return Property(self.sort, made, self.function, name or self.name, liveness=self.liveness)

    def assuming(self, *fair: Fairness | Strength) -> Property:
        """The same property under other fairness: `chosen.assuming(patient("retry"))`."""
        if not self.sort.is_of_runs:
            raise PropertyError(
                f"{self.name} is no property of runs, so fairness has no part in it"
            )
        return replace(self, liveness=replace(self.liveness, rules=Liveness.of(fair).rules))

    def check_in_time(self) -> None:
        """Raise `PropertyError` for a demand that a single run cannot be judged by."""
        if not self.liveness.in_time:
            raise PropertyError(
                f"{self.name} is judged by a search, such as by=bfs() or by=uniform(1); "
                "in time write @eventually"
            )

    @property
    def is_of_liveness(self) -> bool:
        """True where something has to happen in the end; so it is of a monitor with `is_hot`."""
        if self.sort is Sort.MONITOR:
            return callable(getattr(self.function, "is_hot", None))
        return self.sort is Sort.EVENTUALLY

    @property
    def __name__(self) -> str:
        """Its name, as a function has one: pytest marks nothing that has none."""
        return self.name.strip("<>")

    @property
    def module(self) -> str:
        """The module that defines the property."""
        return str(getattr(self.function, "__module__", ""))

    def __repr__(self) -> str:
        return f"<{self.sort.value} {self.name} over {self.scenario}>"

    def judge(self, *worlds: World) -> str | None:
        """None where all is well, else what is wrong (perhaps an empty text).

        For `reachable`: None where the world is *not* the wanted one. Raises `PropertyError`.
        """
        try:
            return self.ask(self.function, *worlds)
        except PropertyError as error:
            return noted(error, worlds[0])

    def ask(self, function: Callable[..., Any], *arguments: Any) -> str | None:
        """What a function that judges for this property says, as `judge` returns it."""
        if self._prepared_in is not _THIS_PROCESS:
            self.prepare()
        try:
            said = self._surroundings.run(function, *arguments)
        except BaseException as error:
            return self.meaning_of_error(error, function)
        return self.meaning(said, arguments[0])

    def meaning_of_error(self, error: BaseException, function: object) -> str | None:
        """Return what `judge` does if `error` is a failed assertion, which counts as False.

        Raises `PropertyError` for other errors of `function`, and passes interrupts on.
        """
        is_assertion = is_failed_assertion(error)
        if not is_assertion and not isinstance(error, Exception | SystemExit):
            raise error
        # Not a `when=` predicate, nor the sequential specification of a history.
        is_own = function is self.function or self.sort is Sort.MONITOR
        if not is_assertion or not is_own or self.sort.is_of_clients:
            self.blame(error)
        if self.sort is not _REACHABLE:
            return explain(error)
        if only_asserts(self.function):
            return None
        raise PropertyError(
            f"property {self.name}: {explain(error)}; a @reachable describes its "
            "goal either by asserts or by the value it returns, so state an invariant with @always",
            of=self,
        ) from error

    def blame(self, error: BaseException) -> NoReturn:
        """Raise `PropertyError`: a function that judges for this property has raised."""
        if isinstance(error, PropertyError):
            error.of = self
            raise error  # One of several that are judged together: it has said whose it is.
        if isinstance(error, HappysimError):
            raise PropertyError(f"property {self.name}: {error}", of=self) from error
        said = f": {error}" if str(error) else ""
        raise PropertyError(
            f"property {self.name} raised {type(error).__name__}{said}; "
            "a property returns True, False or a text that says what is wrong",
            of=self,
        ) from error

    def meaning(self, said: Any, world: NodesByName | None = None) -> str | None:
        """What it means that a function said this of `world`, as `judge` returns it."""
        if said is None and (self._may_return_none or self._asserts(world)):
            said = True
        if said is True or said is False:
            return "" if said is (self.sort is _REACHABLE) else None
        if isinstance(said, str) and said and self.sort is not Sort.REACHABLE:
            return said
        forgot = " (is a `return` missing?)" if said is None else ""
        wanted = "True, False or a text that says what is wrong"
        if self.sort is Sort.REACHABLE:
            wanted = "True or False"
        raise PropertyError(
            f"property {self.name} returned {said!r:.60}{forgot}; return {wanted}", of=self
        )

    def _asserts(self, world: NodesByName | None) -> bool:
        by_name = {} if world is None else world.node_classes
        classes = [kind for each in by_name.values() for kind in each]
        self._may_return_none = may_return_none(self.function, classes)
        return self._may_return_none

    @property
    def is_of_deadlock(self) -> bool:
        """True for `no_deadlock`, which is also checked if a client still awaits an answer."""
        return hasattr(self.function, "happysim_finds_deadlocks")

    def applies_to(self, world: Any) -> bool:
        """Return whether a `quiescent` property is checked in `world`."""
        return bool(world.is_terminal if self.is_of_deadlock else world.is_quiescent)

    def is_broken_by(self, raised: Raised) -> bool:
        """Return whether an exception from a handler or a program violates this property."""
        return self.sort is Sort.NO_RAISE or (raised.is_deadlock and self.is_of_deadlock)


def noted(error: PropertyError, world: World) -> str:
    """An error as the reason of a counterexample; raises it where the scenario notes none."""
    errors = getattr(getattr(world, "tables", None), "errors", None)
    if errors is None:
        raise error
    errors[str(error)] = error
    return str(error)


def check_property(prop: object) -> Property:
    """Return `prop`, or raise `PropertyError` if it is not a property."""
    if not isinstance(prop, Property):
        raise PropertyError(
            f"a {type(prop).__name__} is no property; decorate the function with "
            "@always(scenario), @reachable(scenario) or another sort of property"
        )
    return prop


def _decorator(
    sort: Sort, scenario: ScenarioLike, arguments: dict[str, Any]
) -> Callable[[Callable[..., Any]], Property]:
    liveness = Liveness()
    if sort.is_of_runs and (given := arguments.keys() & {"fair", "view"}):
        # A parameter of the scenario keeps its name.
        ours = given - inspect.signature(scenario_of(scenario).function).parameters.keys()
        liveness = Liveness.of(**{name: arguments.pop(name) for name in ours})
    made = scenario_of(scenario, arguments)

    def stated(function: Callable[..., Any]) -> Property:
        marks = getattr(function, "pytestmark", [])
        return Property(sort, made, function, pytestmark=[*marks], liveness=liveness)

    return stated


def always(
    scenario: ScenarioLike, **arguments: Any
) -> Callable[[Callable[[World], Answer]], Property]:
    """`@always(scenario)`: the function below is true of every world.

    Keyword arguments are passed to the scenario.
    """
    return _decorator(Sort.ALWAYS, scenario, arguments)


def step_always(
    scenario: ScenarioLike, **arguments: Any
) -> Callable[[Callable[[World, World], Answer]], Property]:
    """`@step_always(scenario)`: `function(before, after)` is true of every single step."""
    return _decorator(Sort.STEP_ALWAYS, scenario, arguments)


def reachable(
    scenario: ScenarioLike, **arguments: Any
) -> Callable[[Callable[[World], bool | None]], Property]:
    """`@reachable(scenario)`: some world satisfies the function. Keeps other properties honest."""
    return _decorator(Sort.REACHABLE, scenario, arguments)


def quiescent(
    scenario: ScenarioLike, **arguments: Any
) -> Callable[[Callable[[World], Answer]], Property]:
    """`@quiescent(scenario)`: true of every world in which nothing is left to happen.

    That is: no message in flight that would change anything, no timer set or action enabled, and
    no client script awaiting an answer; only faults could lead on. Convergence is stated so.
    """
    return _decorator(Sort.QUIESCENT, scenario, arguments)


def eventually(
    scenario: ScenarioLike, **arguments: Any
) -> Callable[[Callable[[World], Answer]], Property]:
    """`@eventually(scenario)`: becomes true, and is found true, once faults have stopped.

    A demand on liveness. A simulation judges it after a quorum was healed and left alone. A search
    demands it of every fair run: at some time, and again after each fault. For a search
    `fair=` is "weak", "strong" or rules such as `patient("retry")`, and `view=` a function that is
    equal for worlds that are to count as one, such as `by_rank("term")`.
    """
    return _decorator(Sort.EVENTUALLY, scenario, arguments)


def monitor(scenario: ScenarioLike, **arguments: Any) -> Callable[[type], Property]:
    """`@monitor(scenario)` on a class: its instances watch one run each, with a memory.

    An instance is made without arguments where a run begins. Its `__call__(self, world, name)` is
    then called after each step with the name of the process that moved, and for each process in the
    first world. It returns True, False or a text that says what is wrong. A monitor costs little
    even where logs are long: it looks at what is new. A search copies and compares it.

    With a method `is_hot(self)`, which returns True or a text while something is awaited, no fair
    run of a search may stay hot for ever; `fair=` and `view=` are those of `eventually`.
    """
    made = _decorator(Sort.MONITOR, scenario, arguments)

    def watching(kind: type) -> Property:
        if not isinstance(kind, type):
            raise PropertyError(
                "@monitor(scenario) goes on a class with `__call__(self, world, name)`; "
                f"{getattr(kind, '__name__', kind)} is none, so try @always(scenario)"
            )
        return made(kind)

    return watching


def together(
    scenario: ScenarioLike, *props: Property, name: str = "", **arguments: Any
) -> Property:
    """Several properties as one, which is broken where one of them is, and says which.

    `every_theorem = together(rough_seas, agreement, validity)`. They are judged in this order over
    `scenario`, whatever they were stated over. Raises `PropertyError` unless all are `always`, or
    all `step_always`.
    """
    sorts = {each.sort if isinstance(each, Property) else None for each in props}
    if sorts not in ({Sort.ALWAYS}, {Sort.STEP_ALWAYS}):
        raise PropertyError(
            f"together(..., {', '.join(map(repr, props))}): name properties after the scenario, "
            "all of them `always` or all of them `step_always`"
        )

    def hold_together(*worlds: World) -> bool | str:
        for each in props:
            wrong = each.ask(each.function, *worlds)
            if wrong is not None:
                return f"{each.name}: {wrong}" if wrong else each.name
        return True

    made = scenario_of(scenario, arguments)
    hold_together.__doc__ = f"Each of {', '.join(each.name for each in props)}."
    hold_together.happysim_parts = props  # type: ignore[attr-defined]
    hold_together.__module__ = made.function.__module__
    return Property(props[0].sort, made, hold_together, name)


def must_break(prop: Property | type) -> Property:
    """Expect the property to be broken: its scenario holds a mistake that it has to catch.

    A test of it passes where the verdict is `Broken`, and fails on anything else.
    """
    return replace(check_property(prop), must_break=True)


def no_handler_raises(scenario: Scenario) -> Property:
    """The property that every scenario has: no handler lets an exception out."""

    def no_raise(world: World) -> bool:
        return True

    return Property(Sort.NO_RAISE, scenario, no_raise, NO_RAISE)


def __getattr__(name: str) -> Any:
    """`linearizable` is found here, too. Its checker is loaded only for who asks for it."""
    if name != "linearizable":
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return import_module("happysim.spec.linearizable").linearizable
