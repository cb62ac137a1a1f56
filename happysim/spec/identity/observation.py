"""Observes which check of a property has failed, by calling it once more under a tracer.

The check is the `return`, `assert` or `raise` that decided, with the statements that passed its
answer on (`sites.py`), and the code's own words in the message (`phrases.py`). Only line events and
syntax are used, because bytecode differs between Pythons and after pytest has rewritten it.
"""

from __future__ import annotations

import ast
import inspect
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from functools import lru_cache, partial
from types import CodeType
from typing import Any, NamedTuple

from happysim.content.search_variables import search_variable
from happysim.errors import FreezeError
from happysim.model.assertions.evaluation import compiled_expression
from happysim.sandbox.internal_errors import entries_of
from happysim.sandbox.ownership import Owner, Ownership, owner_of_file
from happysim.spec.identity.calls import Call, CallTracer
from happysim.spec.identity.failed_check import FailedCheck, short_digest
from happysim.spec.identity.operands import Operand
from happysim.spec.identity.phrases import (
    PROSE,
    Literals,
    Scopes,
    headline,
    literals_of,
    scopes_named_by,
)
from happysim.spec.identity.sites import FunctionSites, Statement, has_line, sites_of
from happysim.spec.judging.judged import Judged
from happysim.spec.judging.monitor_snapshot import snapshot_of
from happysim.spec.judging.skipped_failures import is_skipping
from happysim.spec.judging.sort import Sort
from happysim.spec.message_kinds import kind_of_message, without_calls

_compiled = lru_cache(maxsize=256)(compiled_expression)
_IS_OFF: ContextVar[bool | None] = search_variable("unobserved")


class _Link(NamedTuple):
    """A `call` on the way to the failed check, and the digest of its `site`."""

    call: Call
    site: str


@contextmanager
def unobserved() -> Iterator[None]:
    """Save the second call in this block, whose violations are many and are not reported."""
    token = _IS_OFF.set(True)
    try:
        yield
    finally:
        _IS_OFF.reset(token)


def observe(
    prop: Judged,
    function: Callable[..., Any],
    arguments: Sequence[Any],
    message: str,
    error: BaseException | None,
) -> FailedCheck | None:
    """Return the check that made `function(*arguments)` fail, or None if it is not the user's.

    `function` is that of `prop`, or its monitor. It has raised `error`, which `message` explains,
    or else has returned `message`, or False if that is empty.
    """
    if _IS_OFF.get() and not is_skipping():
        return None
    owners = _owners_of(function)
    if owners is None:
        return None
    tracer = CallTracer(owners, message)
    scopes: dict[CodeType, Any] = {}
    if prop.sort is Sort.MONITOR:
        links = prop.sandbox.run(_links_of_monitor, tracer, function, arguments, message, error)
        scopes.update(scopes_named_by(prop.function))
    else:
        links = prop.sandbox.run(_links_of_repeat, tracer, function, arguments, message, error)
    if not links:
        return None
    for link in links:
        scopes.update(link.call.scopes)
    # A test of the property may pass it a stand-in for a state.
    node_classes = getattr(arguments[0], "node_classes", {})
    names = [*node_classes]
    text = headline(message) if error is None else without_calls(message)
    literals = literals_of(scopes, _files_of_nodes(node_classes))
    phrases = literals.found_in(text, names)
    wording = ""
    if not phrases and error is None:
        wording = kind_of_message(text, None, names)
    return FailedCheck(
        sites=tuple(link.site for link in reversed(_without_recursion(links))),
        phrases=phrases,
        wording=wording if PROSE.search(wording) else "",
        nearby=tuple(sorted(digests_in(scopes, literals))),
    )


def digests_in(scopes: Scopes, literals: Literals) -> set[str]:
    """Return the digests of all sites of `scopes`, and of their `literals`."""
    digests = set(map(short_digest, literals.phrases | literals.labels | literals.stored))
    for sites in filter(None, map(sites_of, scopes)):
        digests.update(sites.digests.values())
    return digests


def _owners_of(function: Any) -> Ownership | None:
    """Return the user's packages for `function`, or None if it is built in or has no source."""
    while isinstance(function, partial):
        function = function.func
    if not hasattr(function, "__code__"):
        function = type(function).__call__
    code = getattr(function, "__code__", None)
    if code is None or owner_of_file(code.co_filename) not in (Owner.USER, Owner.LIBRARY):
        return None
    return Ownership.of(function)


def _files_of_nodes(node_classes: Mapping[str, Iterable[type]]) -> list[str]:
    kinds = {kind for kinds in node_classes.values() for kind in kinds}
    modules = map(inspect.getmodule, kinds)
    return [file for module in modules if (file := getattr(module, "__file__", None))]


def _links_of_repeat(
    tracer: CallTracer,
    function: Callable[..., Any],
    arguments: Sequence[Any],
    message: str,
    error: BaseException | None,
) -> list[_Link]:
    """Call `function` again, and return the links to its failure, outermost first."""
    try:
        tracer.run(function, *arguments)
    except BaseException as again:
        if type(again) is type(error):
            return [*_links_of_error(tracer, again)]
        if not isinstance(again, Exception):
            raise
        return []  # It has a state of its own. The violation stands.
    if error is not None:
        return [*_links_of_error(tracer, error)]
    if message:
        return [*_links_of_message(tracer.root.message_helper)]
    return [*_links_of_false(tracer.root.false_helper)]


def _links_of_monitor(
    tracer: CallTracer,
    monitor: Callable[..., Any],
    arguments: Sequence[Any],
    message: str,
    error: BaseException | None,
) -> list[_Link]:
    """Like `_links_of_repeat`, for a `monitor`, whose state before the failure is gone.

    A second call may take another path, so it is made only if nothing else identifies the check.
    """
    if error is not None:
        return [*_links_of_error(tracer, error)]
    if message:
        return []
    try:
        copy = snapshot_of(monitor).copy()
    except FreezeError:  # A simulation accepts such a monitor.
        return []
    return _links_of_repeat(tracer, copy, arguments, message, error)


def _links_of_error(tracer: CallTracer, error: BaseException) -> Iterator[_Link]:
    entries = [entry for entry in entries_of(error) if tracer.is_traced(entry.tb_frame)]
    for entry in entries:
        frame = entry.tb_frame
        call = tracer.raising.get(frame) or Call(frame, scopes={frame.f_code: frame.f_globals})
        sites = sites_of(frame.f_code)
        if sites is None or not (statements := sites.at(entry.tb_lineno)):
            continue
        if entry is entries[-1] and isinstance(statements[0].node, ast.Assert):
            yield from _links_of_condition(call, sites, statements[0])
        else:
            yield _Link(call, sites.digests[statements[0].node, None])


def _links_of_message(call: Call | None) -> Iterator[_Link]:
    while call is not None:
        sites = sites_of(call.frame.f_code)
        if sites and (statement := _deciding_statement(call, sites)):
            yield _Link(call, sites.digests[statement.node, None])
            if call.message_helper is None and len(statement.guard_operands) == 1:
                yield from _links_of_helper(call, statement.guard_operands[0])
        call = call.message_helper


def _links_of_false(call: Call | None) -> Iterator[_Link]:
    if call is None:
        return
    sites = sites_of(call.frame.f_code)
    if sites and (statement := _deciding_statement(call, sites)):
        yield from _links_of_condition(call, sites, statement)


def _links_of_condition(call: Call, sites: FunctionSites, statement: Statement) -> Iterator[_Link]:
    """Yield the operand that made `statement` fail, and the links in a helper that gave it."""
    operands = statement.operands
    operand = _failed_operand(operands, call)
    yield _Link(call, sites.digests[statement.node, operand if len(operands) > 1 else None])
    if operand is not None:
        yield from _links_of_helper(call, operand)


def _links_of_helper(call: Call, operand: Operand) -> Iterator[_Link]:
    """Yield the links in the helper of `call` that has made `operand` fail, if there is one."""
    helper = call.false_helper
    if helper is None or not has_line(operand.node, helper.caller_line):
        return
    if operand.is_result_of(helper.frame.f_code.co_name):
        yield from _links_of_false(helper)


def _deciding_statement(call: Call, sites: FunctionSites) -> Statement | None:
    """Return the statement by which `call` ended, or that assigned the variable that it returned.

    It need not be on the last line, because of `with` and `finally`.
    """
    latest_first = [found for line in reversed(call.lines) for found in sites.at(line)]
    if isinstance(sites.definition, ast.Lambda):
        return sites.statements[0]
    if call.frame.f_code.co_flags & inspect.CO_GENERATOR:
        return next(iter(latest_first), None)
    last = next((found for found in latest_first if isinstance(found.node, ast.Return)), None)
    returned = getattr(last and last.node, "value", None)
    if isinstance(returned, ast.Name):
        _, line = call.results[returned.id]
        return next(iter(sites.at(line)), last)
    return last


def _failed_operand(operands: list[Operand], call: Call) -> Operand | None:
    """Return the first of `operands` that fails, by evaluating them again after `call`."""
    frame = call.frame
    for operand in operands[:-1]:
        try:
            code = _compiled(operand.node, frame.f_code.co_filename)
            truth = bool(eval(code, {**frame.f_globals, **frame.f_locals}))
        except Exception:  # `super()` and private names work only inside their class.
            return None
        if truth == operand.fails_if:
            return operand
    return operands[-1] if operands else None


def _without_recursion(links: list[_Link]) -> list[_Link]:
    """Drop the cycles from `links`, because the path of a recursion depends on the data."""
    kept: list[_Link] = []
    for link in links:
        codes = [earlier.call.frame.f_code for earlier in kept]
        if link.call.frame.f_code in codes:
            del kept[codes.index(link.call.frame.f_code) :]
        kept.append(link)
    return kept
