"""Finds the conditions under which an invariant checks anything, also in its helpers.

`if node.leads: assert ...` checks nothing unless some node leads, `all(... for e in node.log)`
unless a log has an entry, and `len(leaders) <= 1` unless there is a leader. Such a condition is a
*trigger*. The same holds if a helper function, a method or a local variable has the condition.

Only conditions on one field count. It is not enough to observe that no assertion ran: a correct
protocol never enters `if len(leaders) > 1: assert ...`, and its trigger is that one node leads.
"""

from __future__ import annotations

import ast
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, Literal, NamedTuple

from happysim.search.vacuity import shapes
from happysim.search.vacuity.helpers import Scope
from happysim.search.vacuity.restatements import denies_guard
from happysim.search.vacuity.shapes import nodes_in

How = Literal["true", "false", "nonempty", "nonzero", "called"]


class Trigger(NamedTuple):
    """A guard of an assertion: that `node` in `function` is true, false, nonempty or nonzero.

    If it is "called", it is the call of a helper that has triggers of its own.
    """

    function: Any  # A `FunctionType`, which mypy would take for a method here.
    node: ast.expr
    how: How


# The triggers in front of the checks of some code. None if a check is behind no trigger.
Triggers = list[Trigger] | None
_IsSite = Callable[[ast.AST], bool]


class Guards:
    """Reads the triggers of the function of `scope`.

    A step property is probed with one state as both its own. There a guard may exclude the next
    one, as in `if old.is_up: if not new.is_up:`, so if it `is_of_step`, only the first one counts.
    """

    def __init__(self, scope: Scope, *, is_of_step: bool) -> None:
        self._scope = scope
        self._is_of_step = is_of_step

    def of_checks(self) -> Triggers:
        """Return the conditions of which one must hold for the function to check anything."""
        return self._of_block(self._scope.body)

    def is_simple(self, test: ast.expr) -> bool:
        """Return whether `test` is about one field, also through helpers and variables."""
        return all(map(shapes.is_simple, self._scope.inlined(test)))

    def _is_negative(self, test: ast.expr) -> bool:
        return all(map(shapes.is_negative, self._scope.inlined(test)))

    def _is_up(self, test: ast.expr) -> bool:
        """Return whether `test` only skips the nodes that are down, so the next guard counts."""
        forms = self._scope.inlined(test)
        return not self._is_of_step and all(getattr(form, "attr", "") == "is_up" for form in forms)

    def _is_down(self, test: ast.expr) -> bool:
        return isinstance(test, ast.UnaryOp) and self._is_up(test.operand)

    def _at(self, node: ast.expr, how: How) -> list[Trigger]:
        return [Trigger(self._scope.function, node, how)]

    def _in(self, scope: Scope) -> Guards:
        return Guards(scope, is_of_step=self._is_of_step)

    def _in_helpers(self, call: ast.expr, read: Callable[[Guards], Triggers]) -> Triggers:
        """Return the triggers that `read` finds in each helper that `call` may run."""
        helpers = self._scope.callees(call)
        found = [read(self._in(helper)) for helper in helpers]
        if not found or None in found:
            return None
        inner = [trigger for triggers in found for trigger in triggers or ()]
        if not inner or helpers[0].function is self._scope.function:
            return inner  # A nested function is probed along with this one.
        return [*inner, *self._at(call, "called")]

    def _guard(self, test: ast.expr, how: How) -> Triggers:
        """Return the triggers of the guard that `test` is `how`.

        The guard itself is among them, so no misread helper can make a check that ran vacuous.
        """
        found = self._of_lack(test) if how == "false" else self._of_some(test, how)
        return [*found, *self._at(test, how)] if found else None

    # -- checks ------------------------------------------------------------------------------------

    def _of_block(self, block: Sequence[ast.stmt]) -> Triggers:
        found: list[Trigger] = []
        for at, statement in enumerate(block):
            match statement:
                case ast.Assign(value=first) | ast.For(iter=first) if self._calls_assertion(first):
                    return None
                case ast.If(test, [ast.Continue() | ast.Return(None | ast.Constant(True))], []):
                    if self._is_down(test):
                        continue
                    rest = block[at + 1 :]
                    if self._has_check(rest) and (guard := self._guard(test, "false")):
                        return self._unless_denied([*found, *guard], test, rest)
            triggers = self._of_statement(statement)
            if triggers is None:
                return None
            found += triggers
        return found

    def _of_statement(self, statement: ast.stmt) -> Triggers:
        match statement:
            case ast.Return(None | ast.Constant(True | None)) | ast.Expr(ast.Constant()):
                return []
            case ast.Assign() | ast.AnnAssign() | ast.AugAssign() | ast.Pass() | ast.FunctionDef():
                return []
            case ast.Expr(ast.Call(ast.Attribute(attr=method))) if method in shapes.COLLECTS:
                return []
            case ast.Expr(call):
                return self._in_helpers(call, Guards.of_checks)
            case ast.Return(ast.expr() as test) | ast.Assert(test):
                return self._of_test(test)
        return self._of_compound(statement)

    def _of_compound(self, statement: ast.stmt) -> Triggers:
        match statement:
            case ast.While(test, body, []) if items := shapes.indexed_by(test):
                return self._of_for(test, items, body)
            case ast.If(test, body, []) | ast.While(test, body, []):
                return self._of_if(test, body)
            case ast.If(test, body, orelse):
                return self._of_if_else(test, body, orelse)
            case ast.For(target, items, body, []):
                return self._of_for(target, items, body)
            case ast.Try(body, handlers, orelse, []) if not any(map(shapes.catches_all, handlers)):
                if all(self._passes(handler.body) for handler in handlers):
                    return self._of_block([*body, *orelse])
        return None

    def _passes(self, block: Sequence[ast.stmt]) -> bool:
        """Return whether `block` checks nothing."""
        before_end = block[:-1] if isinstance(block[-1], ast.Continue | ast.Break) else block
        return self._of_block(before_end) == []

    def _of_if_else(self, test: ast.expr, body: list[ast.stmt], orelse: list[ast.stmt]) -> Triggers:
        second = [] if self._passes(orelse) else self._of_block(orelse)
        if not self._passes(body):
            first = self._of_if(test, body)
            return None if first is None or second is None else [*first, *second]
        if self._is_down(test) or not self._has_check(orelse):
            return second
        return self._unless_denied(self._guard(test, "false"), test, orelse) or second

    def _of_for(self, target: ast.expr, items: ast.expr, body: list[ast.stmt]) -> Triggers:
        inner = self._of_block(body)
        outer = self._of_loop(items, inner) if self._has_check(body) else inner
        return inner if outer is inner else self._unless_denied(outer, target, body)

    def _unless_denied(
        self, triggers: Triggers, header: ast.expr, block: Sequence[ast.stmt]
    ) -> Triggers:
        """Return the `triggers` of a guard, unless its `block` says that it never holds."""
        conditions = [trigger.node for trigger in triggers or ()]
        if conditions and denies_guard(self._scope, header, conditions, block):
            return None
        return triggers

    def _of_if(self, test: ast.expr, body: list[ast.stmt]) -> Triggers:
        if self._is_up(test):
            return self._of_block(body)
        if self._has_check(body):
            return self._unless_denied(self._guard(test, "true"), test, body)
        return [] if self._of_block(body) == [] else self._of_failure(test)

    def _of_loop(self, items: ast.expr, inner: Triggers) -> Triggers:
        """Return the triggers of a loop over `items`, whose body has the triggers `inner`.

        A helper may only select the servers, say, so the triggers of the body come before its own.
        """
        is_first = self._is_of_step or shapes.is_collection(items) or shapes.paired_in(items)
        outer = self._guard(items, "nonempty")
        return (outer or inner) if is_first else (inner or outer)

    def _of_loops(self, loops: list[ast.comprehension], inner: Triggers) -> Triggers:
        """Like `_of_loop`, for the `loops` and filters of a comprehension."""
        for loop in reversed(loops):
            test = next((test for test in loop.ifs if not self._is_up(test)), None)
            selected = test and self._guard(test, "true")
            if test and selected and (self._is_of_step or shapes.is_simple(test)):
                inner = selected
            else:
                inner = self._of_loop(loop.iter, inner or selected or None)
        return inner

    def _of_test(self, test: ast.expr) -> Triggers:  # noqa: PLR0911 - one for each shape
        """Return the conditions of which one must hold for `assert test` to check anything."""
        match test:
            case ast.UnaryOp(ast.Not(), operand):
                return self._of_failure(operand)
            case ast.BoolOp(ast.And(), parts):
                found = [self._of_test(part) for part in parts]
                return [each for some in found for each in some or ()] if all(found) else None
            case ast.BoolOp(ast.Or(), [first, ast.Constant() | ast.JoinedStr()]):
                return self._of_test(first)
            case ast.BoolOp(ast.Or(), [first, *rest]) if self._is_down(first):
                return self._of_test(ast.BoolOp(ast.Or(), rest) if rest[1:] else rest[0])
            case ast.BoolOp(ast.Or(), [first, then, *_]) if self._is_test(then):
                return self._guard(first, "false")
            case ast.IfExp(first, then, ast.Constant(True)):
                return self._of_if(first, [ast.Return(then)])
            case ast.IfExp(first, ast.Constant(True), then):
                return self._of_test(ast.BoolOp(ast.Or(), [first, then]))
            case ast.Call(ast.Name("all"), [ast.GeneratorExp() | ast.ListComp() as each]):
                inner = self._of_test(each.elt)
                return self._of_loops(each.generators, inner) if self._is_test(each.elt) else inner
            case ast.Compare(count, [ast.LtE() | ast.Lt() as sign], [ast.Constant(int(limit))]):
                return self._of_count(count, limit - isinstance(sign, ast.Lt))
            case ast.Compare(count, [ast.Eq()], [other]) if shapes.are_distinct(count, other):
                return self._of_count(count, 1)
            case ast.Compare(items, [ast.Eq()], [other]) if shapes.is_sorted_copy(other, items):
                return self._at(items, "nonempty")
        return self._in_helpers(test, Guards.of_checks)

    def _of_failure(self, test: ast.expr) -> Triggers:
        """Return the conditions of which one must hold for `assert not test` to check anything."""
        match test:
            case ast.BoolOp(ast.And(), parts) if all(map(self.is_simple, parts)):
                parts = [part for part in parts if not self._is_up(part)]
                has_trigger = len(parts) > 1 and not self._is_negative(parts[0])
                return self._at(parts[0], "true") if has_trigger else None
            case ast.Call(ast.Name("any"), [ast.GeneratorExp() | ast.ListComp() as each]):
                inner = self._of_failure(each.elt)
                return self._of_loops(each.generators, inner) if self._is_test(each.elt) else inner
            case ast.Compare(count, [ast.Gt() | ast.GtE() as sign], [ast.Constant(int(limit))]):
                return self._of_count(count, limit - isinstance(sign, ast.GtE))
        return self._in_helpers(test, Guards._of_failing_result)

    def _of_failing_result(self) -> Triggers:
        return self._of_failure(self._scope.result) if self._scope.result else None

    def _of_count(self, count: ast.expr, most: int) -> Triggers:
        """Return the condition for `count <= most` to check anything: that `count` is not 0."""
        is_count = all(map(shapes.is_count, self._scope.inlined(count)))
        return self._at(count, "nonzero") if is_count and most > 0 else None

    def _is_test(self, node: ast.expr) -> bool:
        """Return whether `node` is a condition, rather than a constant or a failure message."""
        match node:
            case ast.Call(ast.Name("all" | "any")):
                return True
            case ast.Call():
                return self._calls_check(node)
            case ast.Attribute():
                return not self._is_up(node)
        return isinstance(node, ast.Compare | ast.UnaryOp | ast.BoolOp)

    def _calls_check(self, call: ast.expr) -> bool:
        helpers = [] if shapes.has_flag(call) else self._scope.callees(call)
        return bool(helpers) and all(self._in(helper)._is_check() for helper in helpers)

    def _calls_assertion(self, value: ast.AST) -> bool:
        """Return whether a helper that computes `value` also asserts or raises."""
        calls = (node for node in ast.walk(value) if isinstance(node, ast.Call))
        helpers = (helper for call in calls for helper in self._scope.callees(call))
        nodes = (node for helper in helpers for node in nodes_in(helper.body))
        return any(isinstance(node, ast.Assert | ast.Raise) for node in nodes)

    def _is_check(self) -> bool:
        """Return whether this helper can pass or fail, rather than report or describe a failure."""
        body = self._scope.body
        for node in nodes_in(body):
            match node:
                case ast.Assert(test) if not isinstance(test, ast.Constant):
                    return True
                case ast.Raise() if not isinstance(body[-1], ast.Raise | ast.Return):
                    return True
                case ast.Return(ast.Constant(True) | ast.Compare() | ast.UnaryOp()):
                    return True
                case ast.Return(ast.BoolOp(values=[first, *_])) if isinstance(first, ast.Compare):
                    return True
                case ast.Return(ast.Call() as call) | ast.Expr(ast.Call() as call):
                    if self._is_test(call):
                        return True
        return False

    def _has_check(self, block: Sequence[ast.stmt]) -> bool:
        """Return whether `block` has a check that can pass or fail, rather than always failing."""
        if shapes.may_always_fail(block, self._calls_check):
            return False
        for node in nodes_in(block):
            match node:
                case ast.Assert(test) if not isinstance(test, ast.Constant):
                    return True
                case ast.Return(ast.expr() as test) if self._is_test(test):
                    return not isinstance(test, ast.Attribute)
                case ast.Expr(call) if self._calls_check(call):
                    return True
                case ast.If(test, body) if not self._is_up(test) and self._of_block(body) is None:
                    return True
        return False

    # -- values ------------------------------------------------------------------------------------

    def _of_some(self, value: ast.expr, how: How) -> Triggers:  # noqa: PLR0911 - as `_of_test`
        """Return the conditions of which one must hold for `value` to be true or nonempty."""
        value = value.value if isinstance(value, ast.NamedExpr) else value
        if self._is_up(value):
            return None
        if shapes.is_collection(value) if how == "nonempty" else self.is_simple(value):
            return self._at(value, how)
        if items := shapes.source_of(value) or shapes.paired_in(value):
            return self._of_some(items, "nonempty")
        match value:
            case ast.UnaryOp(ast.Not(), operand):
                return self._of_lack(operand)
            case ast.Call(ast.Name("filter"), [selects, _]):
                return self._of_filter(value, selects)
            case ast.BoolOp(ast.And(), parts):
                first = next((part for part in parts if not self._is_up(part)), parts[0])
                return self._of_some(first, "true")
            case ast.Compare(left, [sign], [ast.Constant(limit)]) if shapes.excludes_empty(
                sign, limit
            ):
                return self._of_some(left, "nonzero" if limit is not None else "true")
            case ast.Call(ast.Name("any" | "sum"), [ast.GeneratorExp(element, loops)]):
                return self._of_some(element, "true") or self._of_loops(loops, None)
            case ast.Call(ast.Name("len" | "next" | "min" | "max"), [items, *_]):
                return self._of_some(items, "nonempty")
            case ast.GeneratorExp() | ast.ListComp() | ast.SetComp() | ast.DictComp():
                return self._of_loops(value.generators, None)
            case ast.Name(name) if scope := self._scope.deeper():
                return (
                    self._in(scope)._of_sites(scope.body, partial(shapes.fills, name), how) or None
                )
        return self._in_helpers(value, partial(Guards._of_result, how=how)) or None

    def _of_filter(self, call: ast.expr, selects: ast.expr) -> Triggers:
        """Return the conditions for the `call` of `filter(selects, ...)` to give an item."""
        if isinstance(selects, ast.Lambda):
            return self._of_some(selects.body, "true")
        has_trigger = self._of_some(ast.Call(selects, [], []), "true")
        return self._at(call, "nonempty") if has_trigger else None

    def _of_lack(self, test: ast.expr) -> Triggers:
        """Return the conditions of which one must hold for `test` to be false."""
        if self._is_negative(test):
            return None if self._is_down(test) else self._at(test, "false")
        match test:
            case ast.UnaryOp(ast.Not(), value) | ast.Compare(
                value, [ast.Is()], [ast.Constant(None)]
            ):
                return self._of_some(value, "true")
            case ast.BoolOp(ast.Or(), parts):
                return self._of_lack(next((e for e in parts if not self._is_down(e)), parts[0]))
            case ast.Compare(count, [sign], [ast.Constant(limit)]) if shapes.is_count(count):
                is_few = isinstance(sign, ast.Lt | ast.LtE) or (
                    isinstance(sign, ast.Eq) and not limit
                )
                return self._of_some(count, "nonzero") if is_few else None
        return None

    def _of_result(self, how: How) -> Triggers:
        return self._of_sites(self._scope.body, shapes.gives_result, how)

    def _of_sites(self, block: Sequence[ast.stmt], is_site: _IsSite, how: How) -> Triggers:
        """Return the triggers in front of the sites at which `block` makes a value `how`."""
        found: list[Trigger] = []
        for at, statement in enumerate(block):
            has_site = any(map(is_site, ast.walk(statement)))
            match statement:
                case ast.If(test, [ast.Continue() | ast.Return()], []) if not has_site:
                    if not self._is_down(test) and any(map(is_site, nodes_in(block[at:]))):
                        guard = self._of_lack(test)
                        return guard and [*found, *guard]
            triggers = self._of_site(statement, is_site, how) if has_site else []
            if triggers is None:
                return None
            found += triggers
        return found

    def _of_site(self, statement: ast.stmt, is_site: _IsSite, how: How) -> Triggers:
        match statement:
            case ast.If(test, body, []) if self._is_up(test):
                return self._of_sites(body, is_site, how)
            case ast.If(test, _, []):
                return self._of_some(test, "true")
            case ast.For(iter=items, body=body, orelse=[]):
                return self._of_loop(items, self._of_sites(body, is_site, how))
            case ast.Return(ast.expr() as value) | ast.Assign([ast.Name()], value):
                return self._of_some(value, how)
            case ast.AnnAssign(ast.Name(), value=ast.expr() as value):
                return self._of_some(value, how)
        return None
