"""The text of a failed `assert`: the statement as it is written, and the values that matter.

An example is `assert len(leaders) <= 1, where len(leaders) = 2; leaders = ['a', 'b']`. The text is
saved in traces, so it must not depend on whether pytest has rewritten the module, on addresses, or
on the hash seed. Therefore the condition is evaluated again in the frame that failed.
"""

from __future__ import annotations

import ast
import re
import traceback
from functools import lru_cache
from types import CodeType, FrameType

from happysim.model.assertions.evaluation import Condition, compiled_expression
from happysim.model.assertions.values import Clauses, ValueWriter
from happysim.sandbox.source_files import Syntax, syntax_of

_ADDRESS = re.compile(r" at 0x[0-9a-fA-F]+")
# What pytest adds to the message of an assertion that it has rewritten.
_OF_PYTEST = re.compile(r"(?:^|\n)assert (?P<values>.*)(?:\n(?:[ +~].*)?)*\Z")


def is_from_assert(error: BaseException) -> bool:
    """Return whether an `assert` statement, whose source can be read, has raised `error`."""
    if type(error) is not AssertionError or error.__traceback__ is None:
        return False
    return bool(_asserts_of(error, is_guarded=False)[1])


def text_in_property(error: BaseException, writer: ValueWriter) -> str:
    """Return the text for `error`, which `is_from_assert`, in code that has no effects."""
    frame, asserts = _asserts_of(error, is_guarded=False)
    variables = {**frame.f_globals, **frame.f_locals}
    for statement in asserts:
        text = statement.with_values(variables, writer)
        if text is not None and (message := statement.message(variables, writer)) is not None:
            return on_one_line(f"{message}: {text}" if message else text)
    return on_one_line(asserts[0].as_written(has_message=True))


def exception_text(error: BaseException) -> str:
    """Return the class and the message of `error`, which a handler or a program has raised."""
    if not is_from_assert(error):
        return "".join(traceback.format_exception_only(error)).strip()
    frame, asserts = _asserts_of(error, is_guarded=True)
    variables = {**frame.f_globals, **frame.f_locals}
    rewritten = _OF_PYTEST.search(str(error)) if "@pytest_ar" in frame.f_globals else None
    texts = (statement.with_values(variables, ValueWriter()) for statement in asserts)
    text = next(filter(None, texts), None)
    if text is None:
        text = asserts[0].with_locals(frame, rewritten["values"] if rewritten else "")
    message = str(error)[: rewritten.start()] if rewritten else str(error)
    text = on_one_line(": ".join(filter(None, ["AssertionError", message, text])))
    return "\n".join([text, *map(str, getattr(error, "__notes__", ()))])


def on_one_line(text: str) -> str:
    """Return `text` without line breaks and addresses."""
    return _ADDRESS.sub("", " ".join(line.strip() for line in text.splitlines()))


class _Assert:
    """One `assert` statement; see `Condition` for `is_guarded`."""

    def __init__(self, syntax: Syntax, node: ast.Assert, file: str, is_guarded: bool) -> None:
        self._syntax = syntax
        self._node = node
        self._file = file
        self._condition = Condition(node.test, file, is_guarded)

    def as_written(self, has_message: bool = False) -> str:
        """Return the statement without values."""
        parts = filter(None, (self._node.test, self._node.msg if has_message else None))
        return f"assert {', '.join(map(self._source, parts))}"

    def _source(self, node: ast.expr) -> str:
        # Several lines may have comments and trailing commas.
        return self._syntax.text(node) if node.lineno == node.end_lineno else ast.unparse(node)

    def with_values(self, variables: dict[str, object], writer: ValueWriter) -> str | None:
        """Return the statement with its values, or None if it does not fail under `variables`."""
        values = self._condition.values_in(variables)
        if values is None:
            return None
        clauses = Clauses(values, writer, self._source).of_test(self._node.test)
        return _joined(self.as_written(), [*clauses])

    def with_locals(self, frame: FrameType, by_pytest: str) -> str:
        """Return the statement with the locals of `frame` in it, and its values `by_pytest`."""
        writer = ValueWriter()
        parts = ast.walk(self._node.test)
        names = [part.id for part in parts if isinstance(part, ast.Name) and part.id != "self"]
        known = frame.f_locals
        data = [name for name in names if name in known and writer.is_data(known[name])]
        text = self.as_written()
        if by_pytest and isinstance(self._node.test, ast.Compare):
            text += f", which was {by_pytest}"
        return _joined(text, [f"{name} = {writer.shown(known[name])}" for name in data])

    def message(self, variables: dict[str, object], writer: ValueWriter) -> str | None:
        """Evaluate the statement's message. Return "" if it has none, and None if that raises."""
        if self._node.msg is None:
            return ""
        try:
            message = eval(compiled_expression(self._node.msg, self._file), variables)
        except Exception:  # Like the condition, it may work only inside its class.
            return None
        return message if isinstance(message, str) else writer.shown(message)


def _joined(statement: str, clauses: list[str]) -> str:
    return f"{statement}, where {'; '.join(dict.fromkeys(clauses))}" if clauses else statement


def _asserts_of(error: BaseException, is_guarded: bool) -> tuple[FrameType, list[_Assert]]:
    """Return the frame that has raised `error`, and the statements on that line."""
    *_, (frame, line) = traceback.walk_tb(error.__traceback__)
    return frame, _asserts_at(frame.f_code, frame.f_code.co_filename, line, is_guarded)


@lru_cache(maxsize=256)
def _asserts_at(code: CodeType, file: str, line: int, is_guarded: bool) -> list[_Assert]:
    """Return the asserts on `line`. `code` is a cache key, because the file may be edited."""
    syntax = syntax_of(file)
    if not syntax:
        return []
    return [
        _Assert(syntax, node, file, is_guarded)
        for node in ast.walk(syntax.tree)
        if type(node) is ast.Assert and node.lineno <= line <= (node.end_lineno or 0)
    ]
