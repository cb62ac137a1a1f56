"""Antecedent failure: observes whether an invariant checks anything in a state.

If each check of a property is behind a trigger (`guards.py`), copies of the property and of its
helpers are compiled that stop as soon as one fires.
"""

from __future__ import annotations

import ast
from collections.abc import Callable, Mapping, Sequence
from copy import deepcopy
from functools import partial
from types import CellType, FunctionType, MethodType
from typing import Any

from happysim.sandbox.panics import exception_or_panic
from happysim.sandbox.type_calls import with_redirected_calls
from happysim.search.vacuity.guards import Guards, How, Trigger
from happysim.search.vacuity.helpers import Methods, Scope, body_of
from happysim.search.vacuity.shapes import is_simple, nodes_in
from happysim.search.vacuity.sources import definition_of, is_users
from happysim.spec.scenario import Scenario
from happysim.spec.witness import Witness
from happysim.worlds.world import World

_NEVER = {
    "true": "never true",
    "false": "never false",
    "nonempty": "always empty",
    "nonzero": "always 0",
}
_PROBE = "happysim_probe"
_TEXT_MAX = 60


class _Fired(BaseException):
    """Raised in the instrumented copy of a property when a guard holds, to end its evaluation.

    The user's `except Exception` does not catch it.
    """


def trigger_witness(function: object, scenario: Scenario) -> Witness | None:
    """Return a `Witness` that holds if some guard of the checks in `function` is satisfied.

    Return None unless every check is behind such a guard (a *trigger*).
    """
    if not is_users(function):
        return None
    scope = Scope.of(function, _methods_for(function, scenario))
    triggers = Guards(scope, is_of_step=False).of_checks()
    return _witness(function, triggers) if triggers else None


def step_trigger_witness(function: object, scenario: Scenario) -> Witness | None:
    """Like `trigger_witness`, for the `function` of a step, which gets one state as both its own.

    Return None if anything before a trigger may compare the two states.
    """
    if not is_users(function):
        return None
    methods = _methods_for(function, scenario)
    triggers = Guards(Scope.of(function, methods), is_of_step=True).of_checks()
    if not triggers:
        return None
    for owner, own in _by_function(triggers).items():
        if _compares_before(own, Scope.of(owner, methods)):
            return None
    witness = _witness(function, triggers)
    fires: Callable[..., bool] = witness.holds
    return witness._replace(holds=lambda world: fires(world, world))


def monitor_trigger_witness(monitor: Callable[[], object], scenario: Scenario) -> Witness | None:
    """Like `trigger_witness`, for the class `monitor`, of which a new instance is asked.

    Return None if a trigger may depend on what an instance has stored.
    """
    function = getattr(monitor, "__call__", None)  # noqa: B004 - it is read, and not called
    if not is_users(function) or not function.__code__.co_argcount:
        return None
    scope = Scope.of(function, _methods_for(monitor, scenario))
    triggers = Guards(scope, is_of_step=False).of_checks()
    if not triggers:
        return None
    own = [trigger.node for trigger in triggers if trigger.function is function]
    end = max((node.end_lineno, node.end_col_offset) for node in own)
    instance = function.__code__.co_varnames[0]
    names = (node for node in nodes_in(scope.body) if isinstance(node, ast.Name))
    assignments = (node for node in nodes_in(scope.body) if isinstance(node, ast.Assign))
    targets = (target for assignment in assignments for target in assignment.targets)
    stores = {part for target in targets for part in ast.walk(target)}
    uses = (name for name in names if name.id in (instance, "super") and name not in stores)
    if any((use.lineno, use.col_offset) < end for use in uses):
        return None
    witness = _witness(function, triggers)
    fires: Callable[..., bool] = witness.holds

    def holds(world: World) -> bool:
        tables = getattr(world, "tables", None)  # The world of a simulation has none.
        processes = world.names if tables is None else tables.names
        return any(fires(monitor(), world, name) for name in processes)

    return witness._replace(holds=holds)


def _methods_for(code: object, scenario: Scenario) -> Methods:
    return Methods([code, scenario.function, *(value for _, value in scenario.own_arguments)])


def _by_function(triggers: Sequence[Trigger]) -> dict[FunctionType, list[Trigger]]:
    found: dict[FunctionType, list[Trigger]] = {}
    for trigger in triggers:
        found.setdefault(trigger.function, []).append(trigger)
    return found


def _compares_before(triggers: Sequence[Trigger], scope: Scope) -> bool:
    """Return whether `scope` may compare two states before the end of its last trigger."""
    end = max((each.node.end_lineno, each.node.end_col_offset) for each in triggers)
    guards = Guards(scope, is_of_step=True)
    harmless = {each.node for each in triggers if each.how == "called"}
    for trigger in triggers:
        if guards.is_simple(trigger.node):
            harmless.update(node for node in ast.walk(trigger.node) if isinstance(node, ast.Call))
    for node in nodes_in(scope.body):
        is_earlier = isinstance(node, ast.expr) and (node.lineno, node.col_offset) < end
        if is_earlier and node not in harmless and _may_compare(node):
            return True
    return False


def _may_compare(node: ast.AST) -> bool:
    match node:
        case ast.Call(ast.Attribute(attr="node" | "nodes")):
            return False
        case ast.Call(ast.Name("zip") | ast.Attribute(attr="items" | "keys" | "values")):
            return False
        case ast.Compare():
            return not is_simple(node)
    return isinstance(node, ast.Call | ast.BinOp | ast.Slice)


def _witness(function: FunctionType, triggers: Sequence[Trigger]) -> Witness:
    copies: dict[FunctionType, FunctionType] = {}
    probe = partial(_probe, copies)
    for owner, own in _by_function(triggers).items():
        copies[owner] = _probed(owner, own, probe)
    text = ast.unparse(triggers[0].node)
    text = text if len(text) <= _TEXT_MAX else f"{text[: _TEXT_MAX - 3]}..."
    lack = f"`{text}` was {_NEVER[triggers[0].how]}"
    return Witness(partial(_fires, copies[function]), lack, is_inferred=True)


def _fires(copy: FunctionType, *worlds: World) -> bool:
    """Return whether a property checks anything in `worlds`, by calling its instrumented `copy`.

    That is so if a condition that guards a check holds, or if the invariant does not pass.
    """
    try:
        said = copy(*worlds)
    except (_Fired, exception_or_panic()):  # The property itself reports its errors.
        return True
    return not (said is True or said is None)


def _probe(copies: Mapping[FunctionType, FunctionType], value: Any, how: How) -> Any:
    """Raise `_Fired` if `value` is `how`. In place of a helper that is called, return its copy."""
    if how == "called":
        is_method = type(value) is MethodType
        copy = copies.get(value.__func__ if is_method else value)
        if copy is None:  # The call runs other code than was read, which may check anything.
            raise _Fired
        return MethodType(copy, value.__self__) if is_method else copy
    has_fired = any(True for _ in value) if how == "nonempty" else bool(value) is (how != "false")
    if has_fired:
        raise _Fired
    return value


def _probed(
    function: FunctionType, triggers: Sequence[Trigger], probe: Callable[[Any, How], Any]
) -> FunctionType:
    """Compile a copy of `function` that passes each of its `triggers` through `probe`."""
    own = function.__code__
    definition = definition_of(own, own.co_filename)
    assert definition is not None
    copied: dict[int, Any] = {}
    body = deepcopy(body_of(function) or [], copied)
    probing = _Probing([each._replace(node=copied[id(each.node)]) for each in triggers])
    outer: Any = ast.parse(f"def outer({', '.join((_PROBE, *own.co_freevars))}):\n def copy(): 0")
    inner = outer.body[0].body[0]
    inner.args = deepcopy(definition.args)
    inner.args.defaults = []
    inner.args.kw_defaults = [None] * len(inner.args.kwonlyargs)
    inner.body = [*map(probing.visit, body)]
    code = compile(ast.fix_missing_locations(outer), "<triggers>", "exec", dont_inherit=True)
    for name in ("outer", "copy"):
        code = next(each for each in code.co_consts if getattr(each, "co_name", "") == name)
    if "type" not in function.__globals__:
        code = with_redirected_calls(code)
    cells = dict(zip(own.co_freevars, function.__closure__ or (), strict=True))
    cells[_PROBE] = CellType(probe)
    closure = tuple(cells[name] for name in code.co_freevars)
    copy = FunctionType(code, function.__globals__, None, function.__defaults__, closure)
    copy.__kwdefaults__ = function.__kwdefaults__
    return copy


class _Probing(ast.NodeTransformer):
    def __init__(self, triggers: Sequence[Trigger]) -> None:
        self._calls = {each.node for each in triggers if each.how == "called"}
        self._hows = {each.node: each.how for each in triggers if each.how != "called"}

    def visit(self, node: ast.AST) -> Any:
        self.generic_visit(node)
        if isinstance(node, ast.Call) and node in self._calls:
            node.func = _through_probe(node.func, "called")
        if isinstance(node, ast.expr) and node in self._hows:
            return _through_probe(node, self._hows[node])
        return node


def _through_probe(node: ast.expr, how: str) -> ast.expr:
    return ast.Call(ast.Name(_PROBE, ast.Load()), [node, ast.Constant(how)], [])
