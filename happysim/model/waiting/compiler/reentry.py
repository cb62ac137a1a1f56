"""Lets a flattened method return at each await, and be entered there again.

The method keeps its structure and its line numbers. While `_hs_label` is not 0, it skips every
statement, and enters the blocks around the await with that label. The code that skips has no line,
so a debugger or a coverage tool sees only the lines that a coroutine would run.
"""

from __future__ import annotations

import ast
from typing import Any

from happysim.model.waiting.compiler.syntax import NOWHERE, Block, expression, template, walk_scope


def restoring(names: list[str]) -> Block:
    """Return the statements that take the locals `names` out of `_hs_saved`."""
    if not names:
        return []
    lines = [f"{', '.join(names)}, = _hs_saved"]
    lines += [f"if {name} is _hs_unbound: del {name}" for name in names]
    return template("\n".join(lines), NOWHERE)


def restoring_handled(errors: list[str], count: int) -> Block:
    """Return the statements that take the temporaries `errors` from behind `count` saved locals."""
    if not errors:
        return []
    source = f"""
        {" = ".join(errors)} = None
        if _hs_saved[{count}:]:
            {", ".join(errors)}, = _hs_saved[{count}].errors
            _hs_saved = _hs_saved[:{count}]
    """
    return template(source, NOWHERE)


def with_reentry(
    body: Block, saved: dict[ast.Await, tuple[str, ...]], handled: dict[ast.Await, list[str]]
) -> Block:
    """Return the flattened `body`, which can be left and entered at each of its awaits.

    `saved` has those in order, each with the locals that it saves. Their labels start at 1.
    `handled` has the temporaries that an await also saves, as `Handled`.
    """
    return _Reentry(saved, handled).block(body)


class _Reentry:
    def __init__(
        self, saved: dict[ast.Await, tuple[str, ...]], handled: dict[ast.Await, list[str]]
    ) -> None:
        self._handled = handled
        self._saved = saved
        self._labels = {node: label for label, node in enumerate(saved, 1)}

    def block(self, statements: Block) -> Block:
        """Return `statements`, with a guard around each that may have to be skipped."""
        guarded: Block = []
        plain: Block = []
        for statement in statements:
            last = self._last_label([statement])
            if not last:
                plain.append(statement)
                continue
            if plain:
                guarded += template("if not _hs_label: BODY", NOWHERE, BODY=plain)
                plain = []
            body = self._statement(statement)
            guarded += template(f"if _hs_label <= {last}: BODY", NOWHERE, BODY=body)
        return guarded + plain

    def _last_label(self, statements: Block) -> int:
        return max((self._labels.get(part, 0) for part in walk_scope(*statements)), default=0)

    def _statement(self, node: Any) -> Block:
        if isinstance(node, ast.Assign):
            return self._await(node.targets[0], node.value)
        if isinstance(node, ast.If):
            source = f"_hs_label <= {self._last_label(node.body)} if _hs_label else TEST"
            node.test = expression(source, NOWHERE, TEST=node.test)
            node.orelse = self.block(node.orelse)
        else:
            # The line of `while True` or `try` is shown only if that is not being skipped.
            node.body[:0] = template("pass", node)
        if isinstance(node, ast.While):
            node.test = expression("True", NOWHERE)
        if isinstance(node, ast.Try) and node.finalbody:
            node.finalbody = template("if not _hs_is_leaving: BODY", NOWHERE, BODY=node.finalbody)
        node.body = self.block(node.body)
        return [ast.copy_location(node, NOWHERE)]

    def _await(self, target: ast.expr, node: Any) -> Block:
        names = self._saved[node]
        errors = "".join(f"{name}, " for name in self._handled.get(node, ()))
        source = f"""
            if not _hs_label:
                _hs_operand = _hs_OPERAND
                try:
                    _hs_saved = ({"".join(f"{name}, " for name in names)})
                except _hs.NameError:
                    _hs_saved = _hs.values_of(_hs.locals(), {names!r})
                {f"_hs_saved += (_hs.Handled(({errors})),)" if errors else ""}
                _hs_is_leaving = True
                return _hs.Pause(({self._labels[node]}, _hs_operand, _hs_saved))
            _hs_label = 0
            if _hs_error is not None:
                raise _hs_error
            _hs_TARGET = _hs_result
        """
        # The keys have the prefix because `source` has the user's names.
        return template(source, node, _hs_OPERAND=node.value, _hs_TARGET=target)
