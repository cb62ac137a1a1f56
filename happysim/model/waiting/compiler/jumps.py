"""Records how a block is left, so that a `finally` can wait before the jump is made."""

from __future__ import annotations

import ast
from typing import Any

from happysim.model.waiting.compiler.syntax import SCOPES, Block, expression, template


def record_jumps(statements: Block, jump: str, result: str) -> tuple[Block, list[str]]:
    """Make each jump out of `statements` first put its keyword into the temporary `jump`.

    A `return` also puts its value into `result`. Returns the statements and the keywords in use.
    """
    recorder = _Recorder(jump, result)
    return recorder.block(statements), sorted(recorder.keywords)


class _Recorder(ast.NodeTransformer):
    def __init__(self, jump: str, result: str) -> None:
        self._names = {"JUMP": jump, "RESULT": result}
        self._enclosing_loops = 0
        self.keywords: set[str] = set()

    def block(self, statements: Block) -> Block:
        module = ast.Module(statements, [])
        self.generic_visit(module)
        return module.body

    def visit(self, node: Any) -> Any:
        if isinstance(node, ast.Return):
            self.keywords.add("return")
            value = node.value or expression("None", node)
            source = "RESULT = VALUE\nJUMP = 'return'\nreturn"
            return template(source, node, VALUE=value, **self._names)
        if isinstance(node, ast.Break | ast.Continue) and not self._enclosing_loops:
            keyword = type(node).__name__.lower()
            self.keywords.add(keyword)
            return template(f"JUMP = {keyword!r}\nbreak", node, **self._names)
        if isinstance(node, ast.For | ast.While):
            self._enclosing_loops += 1
            node.body = self.block(node.body)
            self._enclosing_loops -= 1
            node.orelse = self.block(node.orelse)
            return node
        return node if isinstance(node, (*SCOPES, ast.expr)) else self.generic_visit(node)
