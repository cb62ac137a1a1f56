"""Property: the user's function of a world, with its scenario and its sort, such as `always`.

A search looks for a state that violates the property or, if the sort is `reachable`, for one that
satisfies it. It calls `judge` to learn whether it has found that state. None means "no, go on". A
string means "yes", and is the verdict's message. That may be empty, so test it with `is not None`.

    judge                       handles an error in the property itself, and calls
        ask                     which runs the user's function in a sandbox, and then calls
            meaning             if that function has returned, or
            meaning_of_error    if it has raised.

    the user's function              for most sorts      for `reachable`
    -------------------------------  ------------------  -------------------------
    returns True                     go on               found
    returns False                    found               go on
    returns a non-empty message      found, with it      PropertyError
    returns None, and has asserts    go on               found
    fails an assertion               found, explained    go on, if it only asserts
    returns or raises anything else  PropertyError       PropertyError

The message of a violation carries the check that has failed; see `identity/`. A long check reports
each kind of violation once. After that, `unless_skipped` says to go on.

The base class `Traits` tells the engines where and how a property is checked.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from types import FunctionType
from typing import Any, Final, NoReturn

from happysim.content.wrong_calls import explained
from happysim.model.adoption import unique_ids
from happysim.model.adoption.id_watch import watching_ids
from happysim.model.program_node import keeps_set_order
from happysim.sandbox.rejecting_sandbox import property_sandbox
from happysim.sandbox.type_calls import redirect_type_calls
from happysim.spec.assertions.detection import checks_by_asserting, only_asserts
from happysim.spec.assertions.helper_calls import explain_with_calls
from happysim.spec.declarations.call_sites import guarded_truth
from happysim.spec.declarations.records import USE_OBSERVERS, Declaration, declare_property
from happysim.spec.declared_bounds import stacked, under
from happysim.spec.finer_scenario import FinerScenario, is_between_lines
from happysim.spec.identity.failed_check import with_check
from happysim.spec.identity.observation import observe
from happysim.spec.judging.errors import (
    PropertyError,
    ambiguous_goal_error,
    collect_or_raise,
    invalid_answer_error,
    raise_as_property_error,
    raise_unless_failed_assertion,
)
from happysim.spec.judging.sort import Sort
from happysim.spec.judging.traits import Traits
from happysim.spec.judging.violations import unless_skipped
from happysim.spec.liveness.fairness import Fairness, Liveness, Strength
from happysim.spec.scenario import BOUNDS, Bounds, Scenario, ScenarioLike, scenario_of
from happysim.spec.witness import is_companion
from happysim.worlds.client_history.impossible import ImpossibleHistory
from happysim.worlds.clients import read_history_of_clients
from happysim.worlds.views.nodes_by_name import NodesByName
from happysim.worlds.world import World

__all__ = ["Property", "PropertyError", "Sort"]

# What the function of a property returns: True, False, a message, or None if it uses `assert`.
Answer = bool | str | None

# The results of `judge`, besides a message.
GO_ON: Final = None
FOUND: Final = ""

_REACHABLE = Sort.REACHABLE  # Looking up an enum member is slow in Python 3.11.
# The token by which `prepare` knows its process. Pickling makes another object of it.
_THIS_PROCESS = object()


@dataclass(eq=False)
class Property(Traits):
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
    # The options of a liveness property, such as its fairness rules.
    liveness: Liveness = field(default=Liveness(), repr=False)
    # For a variant, such as a case of `parametrize`: the property that its file declares.
    case_of: Property | None = field(default=None, repr=False)
    # Whether it was collected from a `Suite`, and so is named `suite.invariant[scenario]`.
    is_in_suite: bool = field(default=False, repr=False)
    # Set if a module has created it, so that a warning can say if nothing ever checks it.
    declaration: Declaration | None = field(default=None, repr=False)
    # The options of a `@bounded` on the property itself. Its `scenario` has them too.
    own_bounds: Bounds | None = field(default=None, repr=False)
    # True if it is only a condition inside another property, such as the goal of `recovers`.
    is_condition: bool = field(default=False, repr=False)

    def __post_init__(self) -> None:
        if self.own_bounds is None and (bounds := BOUNDS.of(self.function)):
            self.add_bounds(bounds)
        self.name = self.name or getattr(self.function, "__name__", "property")
        self.__doc__ = self.function.__doc__
        # The states must hold all that the function reads, such as its history variables.
        self.scenario = self._scenario_with_needs(self.scenario)
        self.sandbox = property_sandbox()
        self._prepared_in: object = None  # `_THIS_PROCESS` after `prepare`
        self._is_known_to_assert = False
        self._has_set_order = False
        self.declaration = declare_property(self, self.declaration)

    def add_bounds(self, bounds: Bounds) -> None:
        """For the engine: apply the options of a `@bounded` to this property alone."""
        self.own_bounds = stacked(self.own_bounds or Bounds(), bounds)
        self.scenario = under(self.scenario, self.own_bounds)

    # -- evaluating it: the table at the top of this file ----------------------------------------

    def judge(self, *worlds: World) -> str | None:
        """For the engine: evaluate the function on `worlds`, and return None or a message."""
        try:
            wrong = self.ask(self.function, *worlds)
        except PropertyError as error:
            # Normally this raises it again. A search that wants a run to that error uses
            # `Scenario.collecting_errors`, and then gets the error's text as a violation.
            return collect_or_raise(error, worlds[0])
        if wrong is not None and self.sort is Sort.QUIESCENT and not is_companion(self):
            world = worlds[0]
            if isinstance(world, World) and world.history_number < 0:
                # If only the history shows that a client waits, the search starts over with it.
                read_history_of_clients(world)
        return wrong

    def ask(self, function: Callable[..., Any], *arguments: Any) -> str | None:
        """For the engine: call `function` in this property's sandbox, and interpret its result.

        It is `self.function`, or another part of the property, such as its monitor. A condition
        such as `when=` is wrapped to return only True or False, and gives None if it is true.
        """
        if self._prepared_in is not _THIS_PROCESS:
            self.prepare()
            _notify_observers(self)
        if not self._has_set_order and arguments and isinstance(arguments[0], NodesByName):
            self.choose_set_order(arguments[0])
        if type(self.scenario) is FinerScenario and self._is_hidden(arguments):
            return FOUND if self.sort is Sort.EVENTUALLY or self.is_condition else GO_ON
        watched = function
        if unique_ids.are_drawn() and arguments and isinstance(arguments[0], World):
            watched = partial(watching_ids, arguments[0].tables.processes[0].site, function)
        try:
            answer = self.sandbox.run(watched, *arguments)
        except BaseException as error:
            return self.meaning_of_error(error, function, arguments)
        return self.meaning(answer, function, arguments)

    def choose_set_order(self, world: NodesByName) -> None:
        """For the engine: let its functions see a set in the order that the nodes of `world` do."""
        kinds = (kind for kinds in world.node_classes.values() for kind in kinds)
        self.sandbox.sorts_sets = not any(map(keeps_set_order, kinds))
        self._has_set_order = True

    def _is_hidden(self, arguments: Sequence[Any]) -> bool:
        """Return whether a state in `arguments` neither violates this property nor meets a goal."""
        if self.sort.is_of_clients or self.sort is Sort.MONITOR:
            return False
        return any(is_between_lines(self.scenario, world) for world in arguments)

    def meaning(
        self, answer: Any, function: Callable[..., Any], arguments: Sequence[Any]
    ) -> str | None:
        """For the engine: interpret `answer`, which `function` has returned for `arguments`."""
        if answer is None and self._checks_by_asserting(arguments[0]):
            answer = True  # None of its assertions has failed.

        if self.sort is _REACHABLE:
            if not isinstance(answer, bool):
                raise invalid_answer_error(self, answer)
            return FOUND if answer else GO_ON

        if answer is True:
            return GO_ON
        is_message = isinstance(answer, str) and answer != ""
        if answer is not False and not is_message:
            raise invalid_answer_error(self, answer)
        return self._violation(answer if is_message else FOUND, None, function, arguments)

    def meaning_of_error(
        self, error: BaseException, function: Callable[..., Any], arguments: Sequence[Any]
    ) -> str | None:
        """For the engine: interpret `error`, which `function` has raised for `arguments`."""
        if isinstance(error, ImpossibleHistory) and self._is_violated_by_failure_of(function):
            return unless_skipped(self, str(error))
        raise_unless_failed_assertion(self, error, function)
        if self.sort is not _REACHABLE:
            return self._violation(explain_with_calls(error), error, function, arguments)
        # A goal is written either with `assert` or with `return`. In one that has both, a failed
        # assertion could mean "not reached yet" or "a bug", so the user has to choose.
        if not only_asserts(self.function):
            raise ambiguous_goal_error(self, error) from error
        return GO_ON

    def _is_violated_by_failure_of(self, function: Callable[..., Any]) -> bool:
        """Return whether a false result of `function` is a violation, and not an unmet goal."""
        if self.sort.is_of_goal or self.is_condition:
            return False
        return function is self.function or self.sort is Sort.MONITOR

    def _violation(
        self,
        message: str,
        error: BaseException | None,
        function: Callable[..., Any],
        arguments: Sequence[Any],
    ) -> str | None:
        """Return `message` with the check that has failed, or None if the search skips that."""
        # A goal is unmet in most states, so a second call would slow its search down.
        is_goal = self.sort.is_of_goal or self.is_condition
        if not is_goal and (function is self.function or self.sort is Sort.MONITOR):
            message = with_check(message, observe(self, function, arguments, message, error))
        return unless_skipped(self, message)

    def blame(self, error: BaseException) -> NoReturn:
        """For the engine: raise `PropertyError` for an `error` in one of its functions."""
        raise_as_property_error(self, error)

    def _checks_by_asserting(self, world: NodesByName) -> bool:
        """Return whether the function has asserts, and has not just forgotten its `return`."""
        if not self._is_known_to_assert:  # The analysis is slow, so a yes is cached.
            # The asserts may be in a helper, such as a method of a node.
            node_classes = [kind for kinds in world.node_classes.values() for kind in kinds]
            self._is_known_to_assert = checks_by_asserting(self.function, node_classes)
        return self._is_known_to_assert

    def prepare(self) -> None:
        """For the engine: do what is needed before the first call, once in each process.

        A property sees read-only views of the nodes. This makes `type(world["a"])` in its functions
        give the node's own class instead. It cannot be done earlier, because their helpers may be
        defined after the property.
        """
        if self._prepared_in is not _THIS_PROCESS:
            redirect_type_calls([self.function, self.liveness.when, self.liveness.view])
            self._prepared_in = _THIS_PROCESS
            _mark_used(self)

    # -- for users and pytest --------------------------------------------------------------------

    def __call__(self, *worlds: World) -> Any:
        if worlds and callable(worlds[0]):
            raise PropertyError(
                f"{self.name} is a whole property, not a decorator; assign it to a variable, as in "
                "`ends = no_deadlock(scenario)`, and give each function only one such decorator"
            )
        self.prepare()
        return self.function(*worlds)

    @explained
    def over(self, scenario: ScenarioLike, name: str = "", **arguments: Any) -> Property:
        """Return the same property over another scenario, such as one with a buggy variant.

        It has neither the bounds of the old scenario, nor `must_break`, nor pytest's marks.

        Args:
            scenario: The other scenario.
            name: The name of the new property, by default the same.
            arguments: Keyword arguments for the scenario.
        """
        return Property(
            sort=self.sort,
            scenario=under(scenario_of(scenario, arguments), self.own_bounds),
            function=self.function,
            name=name or self.name,
            liveness=self.liveness,
            declaration=self.declaration,
            own_bounds=self.own_bounds,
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

    def __bool__(self) -> bool:
        problem = f"{self.name} is a property, not a result; write `check({self.name}).holds`"
        return guarded_truth(sys._getframe(1), problem)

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


def check_property(prop: object) -> Property:
    """Return `prop` and note that it is used. Raises `PropertyError` if it is not a property."""
    if not isinstance(prop, Property):
        is_suite = hasattr(type(prop), "invariants")
        if is_suite:
            raise PropertyError(
                f'{prop!r} is not one property; pass a member, as in suite["name[scenario]"], or '
                "check all of them with check(suite)"
            )
        if isinstance(prop, list | tuple):
            raise PropertyError(
                f"a {type(prop).__name__} is not a property; check several at once with "
                "explore(scenario, *properties)"
            )
        if isinstance(prop, FunctionType) and "World" in prop.__code__.co_names:
            raise PropertyError(
                f"{prop.__name__} is not a property, but looks like a scenario; pass a function "
                f"that is decorated with @always({prop.__name__}), or write "
                f"explore({prop.__name__}, *properties)"
            )
        raise PropertyError(
            f"a {type(prop).__name__} is not a property; decorate the function with "
            "@always(scenario), @reachable(scenario) or another property decorator"
        )
    _mark_used(prop)
    _notify_observers(prop)
    return prop


def shared_bounds(scenario: Scenario, properties: Sequence[Property]) -> Bounds | None:
    """Return the `own_bounds` that one search of `scenario` for all `properties` must add, if any.

    Raises `PropertyError` if they differ, because no property may get the bounds of another.
    """
    for prop in properties:
        if under(scenario, prop.own_bounds) is scenario:
            continue
        if any(other.own_bounds != prop.own_bounds for other in properties):
            raise PropertyError(
                f"{prop.name} has a @bounded of its own, so it cannot share a search with "
                "properties that lack it; check it alone, or move @bounded to the scenario"
            )
        return prop.own_bounds
    return None


def _notify_observers(prop: Property) -> None:
    for observer in USE_OBSERVERS:
        observer(prop)


def _mark_used(prop: Property) -> None:
    """Prevent the warning that nothing checks `prop`."""
    if prop.declaration is not None:
        prop.declaration.is_used = True


NO_RAISE = "no_handler_raises"


def no_handler_raises(scenario: Scenario) -> Property:
    """Return the implicit property of every scenario: no handler raises an exception."""
    return Property(Sort.NO_RAISE, scenario, _no_raise, NO_RAISE)


def _no_raise(world: World) -> bool:
    return True
