"""The text of a failed `assert`: the statement as it is written, and the values that matter.

An example is `assert len(leaders) <= 1, where len(leaders) = 2; leaders = ['a', 'b']`. The text is
saved in traces, so it must not depend on whether pytest has rewritten the module, on addresses, or
on the hash seed. Therefore the condition is evaluated again in the frame that failed, unless
its values may have changed since; see `staleness.py`. If it cannot be, pytest's values are added
under pytest, and such a trace still replays as recorded under the command.
"""

from __future__ import annotations

import ast
import copy
import re
from functools import lru_cache
from itertools import islice
from types import TracebackType

from happysim.model.assertions.evaluation import Condition, compiled_expression, is_consuming
from happysim.model.assertions.guards import may_have_effect
from happysim.model.assertions.staleness import has_code_run_since, unchanged_locals
from happysim.model.assertions.values import Clauses, ValueWriter
from happysim.model.exception_texts import class_and_message, without_addresses
from happysim.sandbox.internal_errors import entries_of
from happysim.sandbox.source_files import Syntax, parsed, source_at

# What pytest adds to the message of an assertion that it has rewritten.
_OF_PYTEST = re.compile(r"(?:^|\n)assert (?P<values>.*)(?:\n(?:[ +~].*)?)*\Z")
# Any value may raise while it is written, and the failure must not be lost. The project's own tests
# tolerate nothing, because this also hides a bug in the code that writes values. A traceback cannot
# distinguish the two: the text of a huge integer raises in that code too.
_TOLERATED: tuple[type[Exception], ...] = (Exception,)


def is_from_assert(error: BaseException) -> bool:
    """Return whether an `assert` statement, whose source can be read, has raised `error`."""
    if type(error) is not AssertionError or error.__traceback__ is None:
        return False
    return len(_asserts_of(error, is_guarded=False)[1]) == 1


def text_in_property(error: BaseException, writer: ValueWriter) -> str:
    """Return the text for `error`, which `is_from_assert`, in code that has no effects."""
    entry, (statement,) = _asserts_of(error, is_guarded=False)
    variables = {**entry.tb_frame.f_globals, **entry.tb_frame.f_locals}
    try:
        is_stale = has_code_run_since(error)
        found = None if is_stale else statement.with_values(variables, writer)
        # A helper that counts its calls has another result each time, and had a third one then.
        if is_stale or found != statement.with_values(variables, writer):
            text = statement.with_locals(entry, writer)
            message = _parts_of(error, entry)[0]
            return on_one_line(f"{message}: {text}" if message else text)
        if found is not None and (said := statement.message(variables, writer)) is not None:
            return on_one_line(f"{said}: {found}" if said else found)
    except _TOLERATED:
        return on_one_line(statement.as_written(has_message=True))
    return on_one_line(statement.as_written(has_message=True))


def exception_text(error: BaseException, is_late: bool = False) -> str:
    """Return the class and the message of `error`, which a handler or a program has raised.

    If it `is_late`, other tasks or threads may have run since.
    """
    if not is_from_assert(error):
        return class_and_message(error)
    entry, (statement,) = _asserts_of(error, is_guarded=True)
    try:
        text = _text_in_handler(error, entry, statement, is_late)
    except _TOLERATED:
        text = statement.as_written(has_message=True)
    notes = map(str, getattr(error, "__notes__", ()))
    return "\n".join([on_one_line(f"AssertionError: {text}"), *notes])


def _text_in_handler(
    error: BaseException, entry: TracebackType, statement: _Assert, is_late: bool
) -> str:
    """Return the message of `error`, and its `statement` with the values in the frame `entry`."""
    message, by_pytest = _parts_of(error, entry)
    text = None
    if not (is_late or has_code_run_since(error)):
        variables = {**entry.tb_frame.f_globals, **entry.tb_frame.f_locals}
        text = statement.with_values(variables, ValueWriter())
    if text is None:
        text = statement.with_locals(entry, ValueWriter(), by_pytest)
    return f"{message}: {text}" if message else text


def _parts_of(error: BaseException, entry: TracebackType) -> tuple[str, str]:
    """Return the user's message in `error`, and the values that pytest has added to it."""
    text = str(error)
    rewritten = _OF_PYTEST.search(text) if "@pytest_ar" in entry.tb_frame.f_globals else None
    return (text[: rewritten.start()], rewritten["values"]) if rewritten else (text, "")


def on_one_line(text: str) -> str:
    """Return `text` without line breaks and addresses."""
    return without_addresses(" ".join(line.strip() for line in text.splitlines()))


class _Assert:
    """One `assert` statement; see `Condition` for `is_guarded`."""

    def __init__(self, syntax: Syntax, node: ast.Assert, file: str, is_guarded: bool) -> None:
        self._syntax = syntax
        self._node = node
        self._file = file
        self._condition = Condition(node.test, file, is_guarded)
        may_change = may_have_effect if is_guarded else is_consuming
        # The message was evaluated after the condition.
        self._has_changing_message = node.msg is not None and may_change(node.msg)

    def has_position(self, line: int, column: int) -> bool:
        """Return whether the statement includes this position of its file."""
        node = self._node
        end = node.end_lineno or 0, node.end_col_offset or 0
        return (node.lineno, node.col_offset) <= (line, column) < end

    def as_written(self, has_message: bool = False) -> str:
        """Return the statement without values."""
        parts = filter(None, (self._node.test, self._node.msg if has_message else None))
        return f"assert {', '.join(map(self._source, parts))}"

    def _source(self, node: ast.expr) -> str:
        if node.lineno == node.end_lineno:
            return self._syntax.text(node)
        # Several lines may have comments and trailing commas.
        return ast.unparse(_FStringsAsWritten(self._syntax).visit(copy.deepcopy(node)))

    def with_values(self, variables: dict[str, object], writer: ValueWriter) -> str | None:
        """Return the statement with its values, or None if it does not fail under `variables`."""
        values = None if self._has_changing_message else self._condition.values_in(variables)
        if values is None:
            return None
        clauses = Clauses(values, writer, self._source).of_test(self._node.test)
        return _joined(self.as_written(), [*clauses])

    def with_locals(self, entry: TracebackType, writer: ValueWriter, by_pytest: str = "") -> str:
        """Return the statement with the unchanged locals of `entry`, and its values `by_pytest`."""
        unchanged = unchanged_locals(entry, self._node, self._syntax.tree)
        parts = ast.walk(self._node.test)
        names = [part.id for part in parts if isinstance(part, ast.Name) and part.id != "self"]
        known = entry.tb_frame.f_locals
        data = [name for name in names if name in unchanged and writer.is_data(known[name])]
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


class _FStringsAsWritten(ast.NodeTransformer):
    """Replaces each f-string by its source, because `ast.unparse` quotes it by Python version."""

    def __init__(self, syntax: Syntax) -> None:
        self._syntax = syntax

    def visit_JoinedStr(self, node: ast.JoinedStr) -> ast.Name:
        return ast.Name(self._syntax.text(node))


def _joined(statement: str, clauses: list[str]) -> str:
    return f"{statement}, where {'; '.join(dict.fromkeys(clauses))}" if clauses else statement


def _asserts_of(error: BaseException, is_guarded: bool) -> tuple[TracebackType, list[_Assert]]:
    """Return the last entry of the traceback of `error`, and the statements that it may be at."""
    *_, entry = entries_of(error)
    code = entry.tb_frame.f_code
    asserts = _asserts_at(source_at(entry.tb_frame), code.co_filename, entry.tb_lineno, is_guarded)
    if len(asserts) > 1:
        # Each instruction has two bytes.
        line, _, column, _ = next(islice(code.co_positions(), entry.tb_lasti // 2, None))
        if line is not None and column is not None:
            asserts = [statement for statement in asserts if statement.has_position(line, column)]
    return entry, asserts


@lru_cache(maxsize=256)
def _asserts_at(source: str, file: str, line: int, is_guarded: bool) -> list[_Assert]:
    """Return the asserts on `line` of `file`, whose text is `source`."""
    syntax = parsed(source)
    if not syntax:
        return []
    return [
        _Assert(syntax, node, file, is_guarded)
        for node in ast.walk(syntax.tree)
        if type(node) is ast.Assert and node.lineno <= line <= (node.end_lineno or 0)
    ]
