"""Refinement: a scenario implements an abstract model, under a mapping of its states.

Source: Abadi and Lamport, *The existence of refinement mappings*, 1991. This checks the safety
part, `Init /\\ [][Next]_vars` of the abstract model: each initial state maps to an initial state,
and each step maps to a step or changes nothing. The abstract model is never searched. Its actions
run only in the states that the mapping returns.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from functools import cached_property, partial, wraps
from typing import Any

from happysim.content.describe import describe
from happysim.content.freeze import Frozen, thaw
from happysim.content.wrong_calls import explained
from happysim.model.node import Node
from happysim.sandbox.function_marks import FunctionMark
from happysim.sandbox.type_calls import redirect_type_calls
from happysim.spec.property import Property, PropertyError
from happysim.spec.property_decorators import step_always
from happysim.spec.property_marks import PARTS
from happysim.spec.scenario import Scenario, ScenarioLike, scenario_of
from happysim.spec.witness import WITNESSES, Witness
from happysim.step.local_step import UP, NodeState
from happysim.step.node_fields import freeze_fields
from happysim.step.process import NodeProcess
from happysim.worlds.views.view_class import NodeView
from happysim.worlds.world import World

Mapping = Callable[[World], Node | Iterable[Node]]
Fields = tuple[Frozen, ...]
# The fields of each node of the abstract model.
State = tuple[Fields, ...]

# How many abstract steps, or initial states, a failure lists.
_SHOWN = 12
# The cache of abstract steps is emptied at this size, because a simulation can reach unboundedly
# many states.
_CACHED_MAX = 100_000
# On the function of a property that `refines` has made.
_REFINEMENT: FunctionMark[Refinement | None] = FunctionMark("happysim_refinement", default=None)


@explained
def refines(
    scenario: ScenarioLike, abstract: ScenarioLike, **arguments: Any
) -> Callable[[Mapping], Property]:
    """Declare that `scenario` implements the model `abstract`, under a refinement mapping.

    The decorated function maps a state to the abstract model's node, or to a list of its nodes::

        @refines(peterson, lock)
        def implements_a_lock(world: World) -> Lock:
            return Lock("lock", holder=holder_in(world))

    Each initial state must map to an initial state of `abstract`. Each step must map to one of its
    steps, or leave the mapped state unchanged. Fields are compared with `==`. Every invariant and
    action property of `abstract` then holds of the mapped states. Its fairness is not checked.

    Args:
        scenario: The implementation, as for `always`.
        abstract: A scenario whose nodes have only fields and actions: no messages, timers, clients
            or faults. Its bounds are ignored. To give it arguments, write `lambda: lock(size=3)`.
        arguments: Keyword arguments for `scenario`.
    """
    stated, model = step_always(scenario, **arguments), scenario_of(abstract)

    def declare(mapping: Mapping) -> Property:
        refinement = Refinement(model, mapping)

        @wraps(mapping)
        def is_abstract_step(before: World, after: World) -> bool | str:
            return refinement.check_step(before, after)

        witness = Witness(refinement.has_moved, "the mapped state never changes")
        _REFINEMENT.put(is_abstract_step, refinement)
        WITNESSES.put(is_abstract_step, (witness,))
        return stated(is_abstract_step)

    return declare


def refinements_in(prop: Property) -> Iterator[Refinement]:
    """Yield the refinements that `prop` checks, also as a part of `together`."""
    if refinement := _REFINEMENT.of(prop.function):
        yield refinement
    for part in PARTS.of(prop.function):
        yield from refinements_in(part)


def initial_violation(prop: Property, world: World) -> str | None:
    """Return why `world` is not allowed as an initial state by a refinement in `prop`, or None."""
    said = (prop.ask(each.check_initial, world) for each in refinements_in(prop))
    return next((each for each in said if each is not None), None)


def from_any_state(prop: Property) -> Property:
    """Return `prop` for a search that begins in the middle of a run, and so checks only steps."""
    if not any(refinements_in(prop)):
        return prop
    return replace(prop, function=partial(prop.function))


class Refinement:
    """An abstract model and a mapping to its states."""

    def __init__(self, abstract: Scenario, mapping: Mapping) -> None:
        self.abstract, self.mapping = abstract, mapping

    def __reduce__(self) -> tuple[Any, ...]:
        return Refinement, (self.abstract, self.mapping)

    def renew(self) -> None:
        """Discard the cached abstract steps, because the code may have changed."""
        vars(self).pop("model", None)

    @cached_property
    def model(self) -> _AbstractModel:
        redirect_type_calls([self.mapping])
        return _AbstractModel(self.abstract.afresh())

    def _mapped(self, world: World) -> State:
        return self.model.state_of(self.mapping(world))

    def has_moved(self, world: World) -> bool:
        """Return False if `world` maps to the abstract model's only initial state."""
        first, *others = self.model.initial
        return bool(others) or not _are_equal(self._mapped(world), first)

    def check_initial(self, world: World) -> bool | str:
        """Return True if `world` maps to an initial state, and else a message."""
        model, state = self.model, self._mapped(world)
        if state in model.initial or any(_are_equal(state, each) for each in model.initial):
            return True
        lines = [
            f"the initial state does not map to an initial state of {model.name}",
            f"it maps to: {model.text(state)}",
            "abstract initial states:",
        ]
        return "\n".join([*lines, *_some([model.text(each) for each in model.initial])])

    def check_step(self, before: World, after: World) -> bool | str:
        """Return True if the step maps to an abstract step or to none, and else a message."""
        model, old, new = self.model, self._mapped(before), self._mapped(after)
        moved = [at for at in range(len(old)) if not _is_same(old[at], new[at])]
        if not moved:
            return True
        if len(moved) == 1:
            successors, wanted = model.steps(moved[0], old[moved[0]]), new[moved[0]]
            if wanted in successors or any(_is_same(wanted, each) for each in successors):
                return True
        possible = model.step_texts(old)
        lines = [
            f"the last step is not a step of {model.name}",
            f"abstract state before: {model.text(old)}",
            f"abstract state after:  {model.text(new)}",
            "possible abstract steps:" if possible else "no abstract step was possible",
        ]
        return "\n".join([*lines, *_some(possible)])


class _AbstractModel:
    """The initial states and the steps of a scenario whose state is only its nodes' fields."""

    def __init__(self, scenario: Scenario) -> None:
        self.name = "the abstract model"
        if scenario.function.__name__ not in ("<lambda>", "given"):
            self.name += f" {scenario.function.__name__}"
        tables = scenario.tables
        self.nodes = tables.nodes
        if len(self.nodes) < len(tables.processes) or tables.has_programs or any(tables.budgets):
            raise self._unsupported("has clients, programs or faults")
        self.initial = dict.fromkeys(map(self._initial, scenario.worlds.values()))
        self._steps: dict[tuple[int, Fields], dict[Fields, str]] = {}

    def _initial(self, world: World) -> State:
        values = world.tables.states
        states = [values[at].values[world.state_number(at)] for at in range(len(self.nodes))]
        if any(each.status != UP for each in states):
            raise PropertyError(
                f"{self.name} chooses in on_start; return its initial states as a dict instead"
            )
        if world.in_flight or any(each.timers for each in states):
            raise self._unsupported("starts with messages or timers")
        return tuple(each.fields for each in states)

    def _unsupported(self, what: str) -> PropertyError:
        return PropertyError(
            f"{self.name} {what}, but a refinement mapping gives only the fields of nodes; "
            "keep its whole state in fields, such as a set of sent messages"
        )

    def state_of(self, mapped: Any) -> State:
        """Convert `mapped`, the node or nodes that a refinement mapping returned, to a `State`."""
        is_one = isinstance(mapped, Node) or not isinstance(mapped, Iterable)
        given = [mapped] if is_one else [*mapped]
        by_name = {each.name: each for each in given if isinstance(each, Node)}
        found = [by_name.get(process.name) for process in self.nodes]
        state = tuple(
            _fields_of(node, process)
            for node, process in zip(found, self.nodes, strict=True)
            if isinstance(node, process.kind)
        )
        if not len(given) == len(state) == len(self.nodes):
            wanted = ", ".join(f"{each.kind.__name__}({each.name!r}, ...)" for each in self.nodes)
            raise PropertyError(
                f"the refinement mapping returned {mapped!r:.80}; return the nodes of "
                f"{self.name}: {wanted}"
            )
        return state

    def steps(self, at: int, fields: Fields) -> dict[Fields, str]:
        """Map each next state of an abstract node with these `fields` to the text of a step to it.

        `at` is the index of the node in the abstract model.
        """
        known = self._steps.get((at, fields))
        if known is None:
            if len(self._steps) >= _CACHED_MAX:
                self._steps.clear()
            known = {}
            for text, after in self._run(self.nodes[at], fields):
                known.setdefault(after, text)
            self._steps[at, fields] = known
        return known

    def _run(self, process: NodeProcess, fields: Fields) -> Iterator[tuple[str, Fields]]:
        state = process.disk.tracked(NodeState(UP, fields))
        for event in process.events(state):
            for outcome in process.run(state, event):
                choosing = f" choosing {outcome.choosing}" if outcome.choosing else ""
                text = f"{event.what}{choosing}"
                if outcome.raised is not None:
                    raise PropertyError(
                        f"{self.name} raised in the mapped state {_text(process, fields)}: "
                        f"{outcome.raised}"
                    )
                if outcome.sends or outcome.state.timers:
                    raise self._unsupported(f"sends a message or sets a timer in {text}")
                yield text, outcome.state.fields

    def text(self, state: State) -> str:
        """Return `state` in one line."""
        return ", ".join(map(_text, self.nodes, state))

    def step_texts(self, state: State) -> list[str]:
        """Describe each step that changes `state`, by the fields that it changes."""
        return [
            f"{text}: {_text(process, after, fields)}"
            for at, (process, fields) in enumerate(zip(self.nodes, state, strict=True))
            for after, text in self.steps(at, fields).items()
            if not _is_same(after, fields)
        ]


def _fields_of(node: Node, process: NodeProcess) -> Fields:
    """Freeze the abstract fields of `node`, which may be a view of the implementation's node."""
    if type(node) is not process.kind or isinstance(node, NodeView):
        copy = object.__new__(process.kind)
        vars(copy).update({name: getattr(node, name) for name in process.kind.happysim_fields})
        copy.name, node = node.name, copy
    return freeze_fields(node, node.name, "the refinement mapping")


def _text(process: NodeProcess, fields: Fields, before: Fields | None = None) -> str:
    """Return the `fields` of a node, or only those that differ from `before`."""
    return ", ".join(
        f"{process.name}.{name} = {describe(fields[at])}"
        for at, name in enumerate(process.kind.happysim_fields)
        if before is None or fields[at] != before[at]
    )


def _is_same(one: Fields, other: Fields) -> bool:
    """Compare with `==`, so that a mapping may build a dict in any order."""
    return one == other or all(
        a == b or thaw(a) == thaw(b) for a, b in zip(one, other, strict=True)
    )


def _are_equal(one: State, other: State) -> bool:
    return all(map(_is_same, one, other))


def _some(lines: list[str]) -> list[str]:
    more = [f"and {len(lines) - _SHOWN:,} more"] if len(lines) > _SHOWN else []
    return [f"  {line}" for line in (*lines[:_SHOWN], *more)]
