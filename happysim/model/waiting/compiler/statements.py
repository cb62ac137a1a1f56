"""Flattens statements, so that each await is a statement of its own: `name = await operand`.

Afterwards an await is nested only in `if`, in `while True`, and in the body of a `try`. Those are
the blocks that `reentry.py` can enter without running any of the user's code.
"""

from __future__ import annotations

import ast
import contextlib
from copy import copy
from typing import Any

from happysim.model.waiting.compiler.expressions import NO_ASYNC_FOR, Expressions, operands_of
from happysim.model.waiting.compiler.handling import is_moved_block, moved_block
from happysim.model.waiting.compiler.jumps import record_jumps
from happysim.model.waiting.compiler.loop_heads import inlined, rebound_in, with_exact_items
from happysim.model.waiting.compiler.misuses import advice_for_async_with
from happysim.model.waiting.compiler.scopes import bound_by
from happysim.model.waiting.compiler.source import Source
from happysim.model.waiting.compiler.syntax import (
    NOWHERE,
    SCOPES,
    Block,
    Temporaries,
    expression,
    method_called,
    replace_nodes,
    template,
    users_text,
    waits,
)


class Statements:
    """Flattens the method `source`. Private methods append a statement's flat form to `out`."""

    def __init__(self, source: Source, temporaries: Temporaries) -> None:
        self._source = source
        self._temporaries = temporaries
        self._expressions = Expressions(source, temporaries, self.block)
        self._flat = self._expressions.flat

    def block(self, statements: Block) -> Block:
        """Return `statements`, flattened."""
        out: Block = []
        for statement in statements:
            if waits(statement):
                getattr(self, f"_{type(statement).__name__.lower()}")(statement, out)
            else:
                out.append(statement)
        return out

    def _names(self, *keys: str) -> dict[str, Any]:
        """Return a new temporary for each of `keys`."""
        return {key: self._temporaries.new() for key in keys}

    # -- simple statements -----------------------------------------------------------------------

    def _expr(self, node: ast.Expr, out: Block) -> None:
        node.value = self._flat(node.value, out)
        if not isinstance(node.value, ast.Name):
            out.append(node)

    def _return(self, node: ast.stmt, out: Block) -> None:
        out.append(self._expressions.operation(node, out))

    # These too only evaluate their operands, and then act.
    _raise = _return
    _functiondef = _return
    _classdef = _return

    def _assign(self, node: ast.Assign, out: Block) -> None:
        node.value = self._flat(node.value, out)
        if not waits(node):
            out.append(node)
            return
        value = self._expressions.kept(node.value, out)
        for target in node.targets:
            self._store(target, value.id, out)

    def _store(self, target: Any, name: str, out: Block) -> None:
        """Assign the temporary `name` to `target`, which may wait."""
        if not (waits(target) and isinstance(target, ast.Tuple | ast.List)):
            out += template("TARGET = NAME", target, TARGET=self._flat(target, out), NAME=name)
            return
        parts = [part.value if isinstance(part, ast.Starred) else part for part in target.elts]
        names = {part: self._temporaries.new(part) for part in parts}
        stores = {
            part: ast.copy_location(ast.Name(names[part], ast.Store()), part) for part in parts
        }
        out += template("TARGET = NAME", target, TARGET=replace_nodes(target, stores), NAME=name)
        for part in parts:
            self._store(part, names[part], out)

    def _annassign(self, node: ast.AnnAssign, out: Block) -> None:
        if node.value is not None:
            self._assign(ast.copy_location(ast.Assign([node.target], node.value), node), out)

    def _augassign(self, node: ast.AugAssign, out: Block) -> None:
        rebound = bound_by(node.value, *operands_of(node.target))
        operands: dict[ast.AST, Any] = {}
        for operand in operands_of(node.target):
            operands[operand] = self._expressions.saved(self._flat(operand, out), out, rebound)
        target = replace_nodes(node.target, operands)
        old = copy(target)
        old.ctx = ast.Load()
        result = self._expressions.kept(old, out).id
        node.target = ast.copy_location(ast.Name(result, ast.Store()), node)
        node.value = self._flat(node.value, out)
        out += [node, *template("TARGET = RESULT", node, TARGET=target, RESULT=result)]

    def _delete(self, node: ast.Delete, out: Block) -> None:
        for target in node.targets:
            if isinstance(target, ast.Tuple | ast.List):
                self._delete(ast.copy_location(ast.Delete(target.elts), node), out)
            else:
                out.append(ast.copy_location(ast.Delete([self._flat(target, out)]), node))

    def _assert(self, node: ast.Assert, out: Block) -> None:
        if not waits(node.msg):
            node.test = self._flat(node.test, out)
            out.append(node)
            return
        source = "if not TEST:\n MESSAGE = VALUE\n assert False, MESSAGE"
        parts = {"TEST": node.test, "VALUE": node.msg, **self._names("MESSAGE")}
        out += self.block(template(source, node, **parts))

    # -- branches and loops ----------------------------------------------------------------------

    def _if(self, node: ast.If, out: Block) -> None:
        node.test = self._flat(node.test, out)
        node.body = self.block(node.body)
        node.orelse = self.block(node.orelse)
        out.append(node)

    def _while(self, node: ast.While, out: Block) -> None:
        if isinstance(node.test, ast.Constant) and node.test.value:
            out += template("while True: BODY", node, BODY=self.block(node.body))
            return
        if not node.orelse:
            test = template("if not TEST: break", node, TEST=node.test)
            out += template("while True: BODY", node, BODY=self.block(test + node.body))
            return
        names = self._names("ENDED")
        test = template("if not TEST:\n ENDED = True\n break", node, TEST=node.test, **names)
        source = "ENDED = False\nwhile True: BODY\nif ENDED: ELSE"
        body = self.block(test + node.body)
        out += template(source, node, BODY=body, ELSE=self.block(node.orelse), **names)

    def _for(self, node: ast.For, out: Block) -> None:
        items = self._temporaries.new(node.iter)
        node.iter = self._flat(node.iter, out)
        if not waits(node):
            out.append(node)
            return
        if isinstance(node.iter, ast.GeneratorExp):
            self._expressions.rename_variables(node.iter)
            self._for(inlined(node), out)
            return
        where = self._source.where(node.lineno)
        source = f"""
            ITEMS = _hs.items_of(ITERABLE, SELF, {where!r}, {rebound_in(node, self._source)!r})
            INDEX = 0
            while (_hs_item := _hs.item_at(ITEMS, INDEX, SELF, {where!r})) is not _hs.END:
                TARGET = _hs_item
                INDEX += 1
                BODY
        """
        iterable = with_exact_items(node.iter, self._source)
        parts = {"ITERABLE": iterable, "TARGET": node.target, "BODY": node.body}
        names = {"ITEMS": items, "SELF": self._source.self_name, **self._names("INDEX")}
        statements = template(source, node, **names, **parts)
        statements[-1].orelse = node.orelse
        out += self.block(statements)

    def _asyncfor(self, node: ast.AsyncFor, out: Block) -> None:
        raise self._source.error(node, NO_ASYNC_FOR)

    def _match(self, node: ast.Match, out: Block) -> None:
        node.subject = self._flat(node.subject, out)
        if any(waits(case.guard) for case in node.cases):
            self._match_case_by_case(node, out)
        elif waits(node):
            names = self._names("TAKEN")
            out += template("TAKEN = 0", node, **names)
            branches = _branches(node.cases, [], names["TAKEN"])
            out += [node, *self.block(branches)]
        else:
            out.append(node)

    def _match_case_by_case(self, node: ast.Match, out: Block) -> None:
        names = self._names("MATCHES")
        names["SUBJECT"] = self._expressions.kept(node.subject, out).id
        source = """
            MATCHES = False
            match SUBJECT:
                case _:
                    MATCHES = True
            if MATCHES and GUARD: BODY
            else: REST
        """
        rest: Block = []
        for case in reversed(node.cases):
            guard = case.guard or expression("True", case.pattern)
            rest = template(source, case.pattern, GUARD=guard, BODY=case.body, REST=rest, **names)
            rest[1].cases[0].pattern = case.pattern
        out += self.block(rest)

    # -- context managers ------------------------------------------------------------------------

    def _with(self, node: ast.With, out: Block) -> None:
        item, body = _first_item(node)
        manager = item.context_expr
        target = item.optional_vars or self._temporaries.new()
        if isinstance(manager, ast.Call) and self._is_suppress(manager):
            # The manager is not plain data, so it cannot be saved.
            errors = ast.copy_location(ast.Tuple(manager.args, ast.Load()), node)
            source = "TARGET = None\ntry: BODY\nexcept ERRORS: pass"
            out += self.block(template(source, node, TARGET=target, BODY=body, ERRORS=errors))
            return
        if not waits(item.optional_vars, *node.items[1:], *node.body):
            item.context_expr = self._flat(manager, out)
            out.append(node)
            return
        source = """
            MANAGER = VALUE
            ENTERED = MANAGER.__enter__()
            IS_OPEN = True
            try:
                TARGET = ENTERED
                BODY
            except _hs.BaseException as _hs_raised:
                IS_OPEN = False
                if not MANAGER.__exit__(_hs_raised.__class__, _hs_raised, _hs_raised.__traceback__):
                    raise
            finally:
                if IS_OPEN:
                    MANAGER.__exit__(None, None, None)
        """
        names = {"MANAGER": self._temporaries.new(manager), **self._names("ENTERED", "IS_OPEN")}
        out += self.block(template(source, node, VALUE=manager, TARGET=target, BODY=body, **names))

    def _is_suppress(self, call: ast.Call) -> bool:
        return self._source.resolve(call.func) is contextlib.suppress and not waits(call)

    def _asyncwith(self, node: ast.AsyncWith, out: Block) -> None:
        item, body = _first_item(node)
        lock = item.context_expr
        if method_called(lock, self._source.host_name) != "lock":
            advice = advice_for_async_with(self._source, lock)
            text = f"a node cannot use `async with {users_text(lock)}`; {advice}"
            raise self._source.error(node, text)
        source = """
            LOCK = VALUE
            await LOCK
            try:
                TARGET = None
                BODY
            finally:
                HOST._release(LOCK)
        """
        target = item.optional_vars or self._temporaries.new()
        names = {"HOST": self._source.host_name, **self._names("LOCK")}
        out += self.block(template(source, node, VALUE=lock, TARGET=target, BODY=body, **names))

    # -- exceptions ------------------------------------------------------------------------------

    def _trystar(self, node: ast.TryStar, out: Block) -> None:
        advice = "host.gather raises the first exception itself, so write `except`"
        raise self._source.error(node, f"a `try` that waits cannot use `except*`; {advice}")

    def _try(self, node: ast.Try, out: Block) -> None:
        if is_moved_block(node):
            node.body = self.block(node.body)
            out.append(node)
            return
        if node.finalbody:
            final = node.finalbody
            node.finalbody = []
            self._finally(node, [node] if node.handlers else node.body, final, out)
            return
        node.body = self.block(node.body)
        if not waits(*node.handlers, *node.orelse):
            out.append(node)
            return
        names = self._names("TAKEN", "ERROR")
        for handler in node.handlers:
            self._prepare_to_move(handler, names["ERROR"])
        branches = _branches(node.handlers, node.orelse, names["TAKEN"])
        node.orelse = []
        for handler in node.handlers:
            handler.name = "_hs_raised"
            handler.body += template("ERROR = _hs_raised", handler, **names)
        out += template("TAKEN = ERROR = None", node, **names)
        out += [node, *self.block(branches)]

    def _prepare_to_move(self, handler: ast.ExceptHandler, error: str) -> None:
        """Make the body of `handler` take its exception from the temporary `error`."""
        if waits(handler.type):
            text = "cannot wait for the class in an `except`; await it before the `try`"
            raise self._source.error(handler, text)
        for use in self._uses_of_exception(handler.body):
            use.exc = expression("ERROR", use, ERROR=error)
        if handler.name:
            source = "NAME = ERROR\ntry: BODY\nfinally:\n NAME = None\n del NAME"
            parts = {"NAME": handler.name, "ERROR": error, "BODY": handler.body}
            handler.body = template(source, handler, **parts)
        handler.body = moved_block(handler.body, error)

    def _uses_of_exception(self, nodes: list[Any]) -> list[ast.Raise]:
        """Return each bare `raise` that means the exception with which `nodes` are entered."""
        found = []
        for node in nodes:
            if isinstance(node, ast.Raise) and node.exc is None:
                found.append(node)
            elif not isinstance(node, (*SCOPES, ast.ExceptHandler)):
                self._reject_uses_of_exception(getattr(node, "finalbody", []))
                found += self._uses_of_exception(list(ast.iter_child_nodes(node)))
        return found

    def _reject_uses_of_exception(self, final: Block) -> None:
        if uses := self._uses_of_exception(final):
            raise self._source.error(
                uses[0],
                "`raise` does not know the exception, because this `try` waits; "
                "write `except ... as error`, and use `error`",
            )

    def _finally(self, node: ast.Try, body: Block, final: Block, out: Block) -> None:
        if not waits(*final):
            out += template("try: BODY\nfinally: FINAL", node, BODY=self.block(body), FINAL=final)
            return
        self._reject_uses_of_exception(final)
        # The `break` discards whatever ends the body. That is recorded, and repeated after `final`.
        source = """
            JUMP = RESULT = ERROR = None
            while True:
                try:
                    BODY
                    JUMP = None
                except _hs.BaseException as _hs_raised:
                    if _hs.is_fatal(_hs_raised):
                        _hs_is_leaving = True
                        raise
                    ERROR = _hs_raised
                finally:
                    if not _hs_is_leaving:
                        break
            FINAL
            if ERROR is not None:
                raise ERROR
        """
        names = self._names("JUMP", "RESULT", "ERROR")
        body, keywords = record_jumps(self.block(body), names["JUMP"], names["RESULT"])
        final = moved_block(self.block(final), names["ERROR"])
        out += template(source, node, BODY=body, FINAL=final, **names)
        for keyword in keywords:
            jump = "return RESULT" if keyword == "return" else keyword
            out += template(f"if JUMP == {keyword!r}: {jump}", node, **names)


def _first_item(node: ast.With | ast.AsyncWith) -> tuple[ast.withitem, Block]:
    """Return the first context manager of `node`, and the block that it encloses."""
    item, *others = node.items
    if not others:
        return item, node.body
    return item, [ast.copy_location(type(node)(others, node.body), node)]


def _branches(arms: list[Any], default: Block, taken: str) -> Block:
    """Move the bodies of the `arms` of a `match` or a `try` into branches, and return those.

    Each arm then only puts its number into the temporary `taken`.
    """
    branches = default
    for number, arm in enumerate(arms, 1):
        source = f"if TAKEN == {number}: BODY\nelse: ELSE"
        branches = template(source, NOWHERE, TAKEN=taken, BODY=arm.body, ELSE=branches)
        arm.body = template(f"TAKEN = {number}", NOWHERE, TAKEN=taken)
    return branches
