"""Says what to write if a property has raised because it misuses `world` or one of its parts."""

from __future__ import annotations

import ast
from types import CodeType

from happysim.content.wrong_names import advice, likely_names
from happysim.model.host_arguments import takes
from happysim.model.node import own_fields
from happysim.spec.judging.judged import Judged
from happysim.spec.judging.sort import Sort
from happysim.step.usage.declarations import users_function
from happysim.step.usage.interfaces import Interface, interface_of, wrong_use
from happysim.step.usage.source import FailedCode, value_of
from happysim.worlds.client_history.history import History
from happysim.worlds.views.nodes_by_name import NodesByName
from happysim.worlds.views.view import Message, NodeView
from happysim.worlds.world import World

_WORLD = Interface(
    "world",
    World,
    lambda value: isinstance(value, NodesByName),
    offered=(
        *("nodes", "in_flight", "in_flight_to", "history", "is_quiescent"),
        *("faults_left", "partition", "cut_links", "network", "now", "now_seconds"),
    ),
)
_NODE = Interface("world[name]", NodeView, lambda value: isinstance(value, NodeView))
_INTERFACES = (
    _WORLD,
    _NODE,
    Interface("world.history", History, lambda value: isinstance(value, History)),
    Interface("world.in_flight[index]", Message, lambda value: isinstance(value, Message)),
)
_PARAMETERS = {
    Sort.ALWAYS: ("world",),
    Sort.REACHABLE: ("world",),
    Sort.QUIESCENT: ("world",),
    Sort.EVENTUALLY: ("world",),
    Sort.STEP_ALWAYS: ("before", "after"),
}
# The errors of these methods say what to write.
_WITH_ADVICE = (
    NodesByName.__iter__.__code__,
    NodesByName.__len__.__code__,
    NodesByName.__contains__.__code__,
)
_NODES = "world.nodes() returns a tuple of all nodes, and world[name] the node of that name"


def misuse_of_world(error: BaseException) -> str:
    """Return how a property has misused the API and so raised `error`, or "" if it has not."""
    if not isinstance(error, AttributeError | TypeError) or error.__traceback__ is None:
        return ""
    code = FailedCode(error)
    if _takes_nodes_for_dict(error, code):
        return _NODES
    if isinstance(error, AttributeError) and error.name and not code.assigned_attribute():
        if isinstance(error.obj, NodeView):
            return _missing_field(error.obj, error.name)
        if isinstance(error.obj, NodesByName) and (remedy := _of_a_node(error.obj, error.name)):
            return f"there is no world.{error.name}; {remedy}"
    if code.below and code.below[-1].f_code in _WITH_ADVICE:
        return str(error)
    return wrong_use(error, code, _INTERFACES) or _subscripted_node(code)


def unfit_function(prop: Judged, error: BaseException) -> tuple[str, CodeType] | None:
    """If the call of the function of `prop` has raised `error`, return the remedy and its code."""
    function = users_function(prop.function)
    if function is None or prop.sort not in _PARAMETERS or not isinstance(error, TypeError):
        return None
    parameters = _PARAMETERS[prop.sort]
    if takes(function, len(parameters)):
        return None
    code = function.__code__
    return f"it has the wrong parameters; write `def {prop.name}({', '.join(parameters)})`", code


def _of_a_node(world: NodesByName, name: str) -> str:
    """Return what to write if `name` is that of a node in `world`, or of a node's attribute."""
    if hasattr(World, name):
        return ""
    if name in world:
        return f"write world[{name!r}]"
    for node, (kind, *_) in world.node_classes.items():
        if name in own_fields(kind):
            return f"it is a field of a node, as in world[{node!r}].{name}"
    if likely_names(name, ["is_up"]):
        return "write world[name].is_up"
    return ""


def _missing_field(node: NodeView, name: str) -> str:
    kind = node.__class__
    if hasattr(kind, name):  # A property of the node has raised.
        return ""
    fields = own_fields(kind)
    problem = f"{node.name} ({kind.__name__}) has no field {name!r}"
    known = ("name", "is_up", "timers", *fields)
    if likely_names(name, known):
        return f"{problem}; {advice(name, known)}"
    return (
        f"{problem}; its fields are {', '.join(fields) or 'none'}. If nodes of several "
        "classes are mixed, write world.nodes(TheClass)"
    )


def _takes_nodes_for_dict(error: BaseException, code: FailedCode) -> bool:
    """Return whether `code` uses `world`, `world.nodes` or `world.nodes()` like a dict."""
    if isinstance(error, AttributeError):
        if error.name not in ("get", "items", "keys", "values"):
            return False
        if isinstance(error.obj, tuple):
            return any(isinstance(item, NodeView) for item in error.obj)
        read = code.read_attribute()
        return isinstance(error.obj, NodesByName) or bool(read and _is_nodes(read.value, code))
    for operation, operand in code.operands():
        method = operand.func if isinstance(operand, ast.Call) else operand
        if _is_nodes(method, code) and isinstance(operation, ast.Subscript):
            key = getattr(operation.slice, "value", value_of(operation.slice, code.names))
            if method is operand or isinstance(key, str):
                return True
    return False


def _is_nodes(node: ast.AST, code: FailedCode) -> bool:
    return isinstance(node, ast.Attribute) and node.attr == "nodes" and _is_world(node, code)


def _is_world(member: ast.AST, code: FailedCode) -> bool:
    """Return whether the attribute or subscript `member` is one of a world."""
    if not isinstance(member, ast.Attribute | ast.Subscript):
        return False
    return interface_of(value_of(member.value, code.names), _INTERFACES) is _WORLD


def _subscripted_node(code: FailedCode) -> str:
    for operation, operand in code.operands():
        is_node = isinstance(operand, ast.Subscript) and _is_world(operand, code)
        is_node = is_node or isinstance(value_of(operand, code.names), NodeView)
        if is_node and isinstance(operation, ast.Subscript) and code.opname.startswith("BINARY"):
            field = getattr(operation.slice, "value", None)
            if isinstance(field, str) and not code.below:
                return f"a node's fields are attributes; write {ast.unparse(operand)}.{field}"
    return ""
