"""Finds what a user of asyncio would write, but cannot work in a node.

Each such expression is replaced by one that raises an error, which names the replacement. So a
method that never runs in a model may use asyncio.
"""

from __future__ import annotations

import ast
import inspect
from collections.abc import Iterator
from typing import Any

from happysim.model import script
from happysim.model.waiting.compiler.scopes import bindings
from happysim.model.waiting.compiler.source import Source
from happysim.model.waiting.compiler.syntax import (
    COMPREHENSIONS,
    FUNCTIONS,
    expression,
    method_called,
    replace_nodes,
    walk_scope,
)

# The methods of a host that do nothing until they are awaited.
_WAITS = frozenset({"call", "call_all", "gather", "sleep", "until"})
_EVENT_LOOPS = frozenset({"asyncio", "_asyncio", "trio", "anyio"})

_TIMEOUT = "pass `timeout=` to host.call, host.call_all or host.until, and catch TimeoutError"
_START = "write `host.start(self.method(host, ...))`, and stop it with `host.cancel(self.method)`"
_GATHER = "write `await host.gather(...)`"
_FIRST = "write `await host.call_all(..., quorum=1)`, or `await host.gather(...)` to wait for all"
_FIELD = "keep the state in a field, and write `await host.until(lambda: ...)`"
_LOCK = "write `async with host.lock():`"
_ANY_WAIT = "use host.call, call_all, gather, lock, sleep, until or start"
_REPLACEMENTS = {
    "sleep": "write `await host.sleep(seconds)`",
    "Lock": _LOCK,
    **dict.fromkeys(("wait_for", "timeout", "timeout_at", "fail_after", "move_on_after"), _TIMEOUT),
    **dict.fromkeys(("create_task", "ensure_future", "shield", "current_task"), _START),
    **dict.fromkeys(("gather", "TaskGroup", "open_nursery", "create_task_group"), _GATHER),
    **dict.fromkeys(("wait", "as_completed"), _FIRST),
    **dict.fromkeys(("Event", "Condition", "Future", "Barrier", "Semaphore"), _FIELD),
    **dict.fromkeys(("BoundedSemaphore", "Queue", "LifoQueue", "PriorityQueue"), _FIELD),
}
_OF_SCRIPTS = (
    (script.call, "write `await host.call(to, request)`"),
    (script.post, "write `host.send(to, message)`"),
    (script.sleep, "write `await host.sleep(seconds)`"),
)
_MAKE_A_METHOD = "make it an `async def` method of the node, which takes `self` and `host` first"

_TESTS = (ast.Compare, ast.BoolOp, ast.UnaryOp)
# An expression in one of these nodes is used for its value, or is dropped.
_CONSUMERS = (
    *(ast.Expr, ast.Return, ast.Assert, ast.AugAssign, ast.If, ast.While, ast.For, ast.Match),
    *(ast.BinOp, ast.UnaryOp, ast.Compare, ast.Attribute, ast.Subscript, ast.FormattedValue),
    ast.comprehension,
)


def reject_misuses(source: Source) -> None:
    """Replace each misuse in the tree of `source` by code that raises `Misuse`."""
    finder = _Finder(source)
    misuses = list(finder.misuses())
    for node, parent in finder.own_calls_without_await():
        # Syntax cannot show that the method is `async def`, because a subclass may override it.
        advice = "to run it in the background, pass it to host.start"
        message = f"{source.where(node.lineno)}: {_lacks_await(node)}; {advice}"
        checked = expression(f"_hs.not_coroutine(CALL, {message!r})", node, CALL=node)
        replace_nodes(parent, {node: checked})
    for statement, name in finder.calls_that_may_drop_a_request():
        call = statement.value
        advice = f"write `await host.call(to, {name}(...))`, or `host.send(to, {name}(...))`"
        message = f"{source.where(call.lineno)}: {name}(...) only builds a request; {advice}"
        statement.value = expression(f"_hs.not_request(CALL, {message!r})", call, CALL=call)
    replacements: dict[ast.AST, Any] = {}
    for node, text in misuses:
        raising: Any = _rejection(source, node, text)
        if isinstance(node, ast.AsyncFunctionDef):
            # The name must stay a local.
            target = ast.copy_location(ast.Name(node.name, ast.Store()), node)
            raising = ast.copy_location(ast.Assign([target], raising), node)
        replacements[node] = raising
    replace_nodes(source.tree, replacements)


def _rejection(source: Source, node: Any, text: str) -> ast.expr:
    """Return an expression that raises `Misuse`, with `text` about the code `node`."""
    message = f"{source.where(node.lineno)}: {text}"
    raising: ast.expr = expression(f"_hs.reject({message!r})", node)
    return raising


def advice_for_async_with(source: Source, manager: ast.expr) -> str:
    """Return what to write instead of `async with manager`."""
    function: Any = source.resolve(manager.func) if isinstance(manager, ast.Call) else None
    if _is_of_event_loop(function) and function.__name__ in _REPLACEMENTS:
        return _REPLACEMENTS[function.__name__]
    return f"for a lock, {_LOCK}, and otherwise use `try` and `finally`"


def _stored_waits(source: Source) -> dict[str, ast.Call]:
    """Return the locals that only ever hold a wait of the host, each with one such wait."""
    waits_by_target = {}
    for node in walk_scope(*source.tree.body):
        if isinstance(node, ast.Assign) and method_called(node.value, source.host_name) in _WAITS:
            waits_by_target[node.targets[0]] = node.value
    bound = list(bindings(source.tree.args, *source.tree.body))
    others = {name for name, node in bound if node not in waits_by_target}
    found: dict[str, Any] = {
        name: waits_by_target[node] for name, node in bound if name not in others
    }
    return found


class _Finder:
    """Finds the misuses in the method `source`."""

    def __init__(self, source: Source) -> None:
        self._source = source
        self._parents = _parents_in(source.tree)
        self._stored = _stored_waits(source)
        self._may_await_later = any(map(self._takes_stored_waits, self._parents))

    def misuses(self) -> Iterator[tuple[Any, str]]:
        """Yield each misuse, and the text of its error."""
        for node in self._parents:
            if isinstance(node, ast.AsyncFunctionDef):
                yield node, f"`{node.name}` cannot be defined inside a method; {_MAKE_A_METHOD}"
            elif isinstance(node, ast.Call):
                if text := self._of_function(node) or self._of_host(node):
                    yield node, text
            elif isinstance(node, ast.Name) and isinstance(node.ctx, ast.Load):
                call = self._stored.get(node.id)
                if call is not None and self._is_consumed(node):
                    yield call, _lacks_await(call)

    def own_calls_without_await(self) -> Iterator[tuple[ast.Call, ast.AST]]:
        """Yield each `self.method(host, ...)` that is not awaited, inner first, and its parent."""
        for node, parent in reversed(self._parents.items()):
            is_own = method_called(node, self._source.self_name) is not None
            if is_own and self._is_given_host(node) and self._is_consumed(node):
                yield node, parent

    def calls_that_may_drop_a_request(self) -> Iterator[tuple[ast.Expr, str]]:
        """Yield each statement such as `Store.put(1)`, and its `Store.put`."""
        for node in self._parents:
            match node:
                case ast.Expr(ast.Call(ast.Attribute(ast.Name(owner), method))):
                    if not self._source.is_local(owner):
                        yield node, f"{owner}.{method}"

    def _is_given_host(self, node: ast.AST) -> bool:
        """Return whether `node` is a call that has the host as an argument."""
        if not isinstance(node, ast.Call):
            return False
        arguments = [*node.args, *(keyword.value for keyword in node.keywords)]
        names = [argument.id for argument in arguments if isinstance(argument, ast.Name)]
        return self._source.host_name in names

    def _of_function(self, call: ast.Call) -> str | None:
        function = self._source.resolve(call.func)
        parent = self._parents[call]
        if function is None:
            return None
        if isinstance(parent, ast.withitem) and isinstance(self._parents[parent], ast.AsyncWith):
            return None  # The whole statement is rejected.
        name = ast.unparse(call.func)
        if _is_of_event_loop(function):
            replacement = _REPLACEMENTS.get(function.__name__, _ANY_WAIT)
            package = function.__module__.partition(".")[0].lstrip("_")
            return (
                f"a node cannot wait for {function.__name__} of {package}, because it has no event "
                f"loop; {replacement}"
            )
        for request, replacement in _OF_SCRIPTS:
            if function is request and isinstance(parent, ast.Await):
                return f"`{name}` is for scripts and programs; in a node, {replacement}"
        is_global = _root_of(call.func) not in self._source.function.__code__.co_freevars
        # A variable of the closure may be the method that a decorator has wrapped.
        if is_global and inspect.iscoroutinefunction(function):
            return f"a node cannot wait for `{name}`, which is outside its class; {_MAKE_A_METHOD}"
        return None

    def _of_host(self, call: ast.Call) -> str | None:
        method = method_called(call, self._source.host_name)
        parent = self._parents[call]
        if method in _WAITS and self._is_consumed(call):
            return _lacks_await(call)
        if method == "until" and call.args and isinstance(call.args[0], _TESTS):
            test = ast.unparse(call.args[0])
            return f"host.until checks again later, so pass a function: host.until(lambda: {test})"
        if method == "lock" and not isinstance(self._parents.get(parent), ast.AsyncWith):
            return f"host.lock is only for `async with`; {_LOCK}"
        if isinstance(parent, COMPREHENSIONS):
            parent = self._parents[parent]
        if method == "start" and isinstance(parent, ast.Assign | ast.AnnAssign | ast.Await):
            return (
                "host.start returns no task; to wait for a method, write `await self.method(host)` "
                "or `await host.gather(...)`, and to stop it, `host.cancel(self.method)`"
            )
        return None

    def _takes_stored_waits(self, node: ast.AST) -> bool:
        if isinstance(node, ast.Await):
            return not isinstance(node.value, ast.Call)
        return method_called(node, self._source.host_name) in ("gather", "start")

    def _is_consumed(self, node: ast.expr) -> bool:
        """Return True if the value of `node` does not reach an await."""
        parent = self._parents[node]
        if isinstance(parent, ast.Await) or self._is_given_host(parent):
            return False
        if self._is_in_nested_function(node):  # Its caller may await its result.
            return isinstance(parent, ast.Expr)
        if isinstance(parent, ast.Assign):
            target = parent.targets[0]
            if isinstance(target, ast.Tuple) or _root_of(target) == self._source.self_name:
                return True
        return isinstance(parent, _CONSUMERS) or not self._may_await_later

    def _is_in_nested_function(self, node: ast.AST) -> bool:
        while not isinstance(node, FUNCTIONS):
            node = self._parents[node]
        return node is not self._source.tree


def _parents_in(tree: ast.AsyncFunctionDef) -> dict[Any, Any]:
    """Return the parent of each node in the body of `tree`. A node comes after its parent."""
    parents: dict[Any, Any] = dict.fromkeys(tree.body, tree)
    for statement in tree.body:
        for parent in ast.walk(statement):
            parents.update(dict.fromkeys(ast.iter_child_nodes(parent), parent))
    return parents


def _root_of(node: ast.expr) -> str | None:
    """Return "a" for code such as `a.b[0]`."""
    while isinstance(node, ast.Attribute | ast.Subscript):
        node = node.value
    return node.id if isinstance(node, ast.Name) else None


def _is_of_event_loop(value: Any) -> bool:
    """Return whether `value` is a function or a class of asyncio or its like, but no exception."""
    if isinstance(value, type):
        if issubclass(value, BaseException):
            return False
    elif not inspect.isroutine(value):
        return False
    return str(value.__module__).partition(".")[0] in _EVENT_LOOPS


def _lacks_await(call: ast.Call) -> str:
    function = ast.unparse(call.func)
    return f"this call of {function} lacks `await`; write `await {function}(...)`"
