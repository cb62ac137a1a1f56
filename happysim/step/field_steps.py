"""Runs a node's actions on a vector of interned field values, and logs the fields they read.

This is the fast path of `process.py` for an action that only reads and writes fields and calls
`Host.choose`. For anything else, errors included, it gives up, and the caller takes the ordinary
path. So no rule and no message of `process.py` is repeated here.
"""

from __future__ import annotations

from collections.abc import Callable, Coroutine, Iterator
from typing import Any, TypeVar

from happysim.content.codec import has_back_door
from happysim.content.value_table import ValueTable, value_table
from happysim.errors import ProtocolError
from happysim.model.actions import Action
from happysim.model.caught_errors import (
    ErrorLog,
    LoggedError,
    Unwind,
    has_hidden,
    logged,
    runs_step,
)
from happysim.model.host import Host
from happysim.sandbox.determinism import run_shifted
from happysim.sandbox.panics import exception_or_panic
from happysim.sandbox.reachable_code import ReachableCode
from happysim.step.action_runner import ActionRunner, action_runner
from happysim.step.process import NodeProcess
from happysim.step.tracked_node import Helper, fields_of, tracked_class

_T = TypeVar("_T")
_new = object.__new__
# The errors that a `ValueTable` raises for a value that cannot be stored in a field.
_NO_VALUE = (ProtocolError, KeyError, RecursionError)
# The columns that were read, in order, each with its number.
Reads = dict[int, int]
# The reads, and for each outcome the columns that it writes, each followed by its new number.
Result = tuple[Reads, list[list[int]]]


def value_table_for(process: NodeProcess) -> ValueTable:
    """Return an empty table, which shares no dataclass if the code of `process` could change it."""
    kind = process.kind
    roots = [each for base in kind.__mro__[:-1] for each in vars(base).values()]
    roots += [f for each in kind.happysim_handlers.actions.values() for f in (each.when, each.over)]
    code = ReachableCode(roots, set(_classes_in(process.made_with)))
    return value_table(trusts_frozen=not any(map(has_back_door, code.functions)))


def _classes_in(frozen: Any) -> Iterator[type]:
    if type(frozen) is tuple:
        yield from (kind for part in frozen for kind in _classes_in(part))
    elif isinstance(frozen, type):
        yield frozen


class _Unsupported(BaseException):
    """Aborts an action that the fast path cannot run. `except Exception` does not catch it."""


class _ChoosingHost(Host):
    """A host that supports only `choose`, through `runner`. Any other effect aborts the run."""

    __slots__ = ("_runner", "choose")

    def __init__(self, process: NodeProcess, runner: ActionRunner) -> None:
        super().__init__(process.site, "", ())
        # A closed host passes every call through `_use`.
        self._closed, self._runner = True, runner
        self.choose = runner.choose  # type: ignore[method-assign]

    def _use(self, what: str) -> str:
        if what != "random":
            self._runner.is_void = True
            raise _Unsupported
        return what


class FieldSteps:
    """Runs the actions of one node on states whose fields are numbers in the table `values`.

    `can_track` must hold for the node's class.
    """

    def __init__(self, process: NodeProcess, values: ValueTable) -> None:
        self._process, self._values = process, values
        kind = process.kind
        self._columns = {name: at for at, name in enumerate(kind.happysim_fields)}
        self._runner = action_runner(values, self._columns)
        # For the current state: the reads and the result of each helper method.
        self._helper_results: dict[Helper, tuple[Reads, Any]] = {}
        # The helpers that once could not be cached, and are no longer tried.
        self._impure: set[Helper] = set()
        self._class = tracked_class(kind, process.name, self._field, self._memoized)
        self._host = _ChoosingHost(process, self._runner)
        self._errors: ErrorLog = ()
        self._sandboxed = process._sandbox_of("").run

    def _field(self, name: str, column: int) -> object:
        return self._runner.field(name, column)

    def outcomes(self, action: Action, state: tuple[int, ...]) -> Result | None:
        """Run `action` and its guard in `state`. Return the fields read and each outcome's writes.

        Return None if this fast path cannot take the step, such as one that sends a message or
        raises. The caller must then use `NodeProcess.run`.
        """
        return self.attempt(state, self._outcomes, action)

    @runs_step("self")
    def attempt(
        self, state: tuple[int, ...], function: Callable[[Any], _T], given: Any
    ) -> tuple[Reads, _T] | None:
        """Return the fields of `state` that `function(given)` reads, and its result, or None."""
        runner = self._runner
        if state is not runner.state:
            runner.state = state
            self._helper_results.clear()
        reads = runner.reads = {}
        try:
            result = self._sandboxed(function, given)
        except (exception_or_panic(), SystemExit, Unwind, _Unsupported):
            runner.is_void = True
        if self._errors:
            log, self._errors = self._errors, ()
            if has_hidden(log):
                runner.is_void = True
        if runner.is_void:
            runner.is_void = False
            return None
        return reads, result

    def _log_error(self, error: BaseException, is_returned: bool = False) -> None:
        self._errors = logged(self._errors, LoggedError(error))

    def is_repeatable(
        self, state: tuple[int, ...], of: Any, function: Callable[[Any], Any] | None = None
    ) -> bool:
        """Return whether an `attempt` gives the same with perturbed `id` and `hash` results.

        Without `function`, `of` is an action, as for `outcomes`.
        """

        def afresh() -> Any:
            self._helper_results.clear()
            return self.attempt(state, function or self._outcomes, of)

        return bool(afresh() == run_shifted(afresh))

    def _outcomes(self, action: Action) -> list[list[int]]:
        rows = action.enabled_rows(_new(self._class))
        if not rows:
            return []
        return self._runner.outcomes(self._class, action.name, self._host, rows, self._check_end)

    def _check_end(self, fields: dict[str, Any], result: Any) -> None:
        """Abort the fast path if an action returned a `result`, or changed which `fields` exist.

        It is called only if there is a result, or if the node was accessed as a whole, as by
        `vars`.
        """
        if isinstance(result, Coroutine):
            result.close()
        if result is not None or fields.pop("name") != self._process.name:
            raise _Unsupported
        if len(fields) != len(self._columns):
            raise _Unsupported

    def _memoized(self, method: Helper) -> Helper:
        """Memoize the helper `method` for as long as the node's fields are unchanged.

        An action runs from its start for each option, so `host.choose(self.options())` would
        otherwise compute the options once for each of them, and once more in the guard.
        """
        runner, results = self._runner, self._helper_results

        def call(node: Any) -> Any:
            fields = fields_of(node)
            if method in self._impure or (fields and not self._is_unchanged(fields, runner.reads)):
                return method(node)
            if method not in results and not self._cache_helper(method):
                self._impure.add(method)
                return method(node)
            reads, result = results[method]
            runner.reads |= reads
            return result[:] if type(result) is list else result

        return call

    def _cache_helper(self, method: Helper) -> bool:
        """Call the helper `method`, and cache its result if that is safe. Return whether it was.

        It is safe if the call wrote no field and returned a constant, or a new list of constants.
        It gets a new node, on which each of its reads is logged.
        """
        runner, node = self._runner, _new(self._class)
        outer, runner.reads = runner.reads, {}
        try:
            result = method(node)
            listed = result if type(result) is list else None
            is_flat = self._values.are_constants((result,) if listed is None else listed)
            if is_flat and self._is_unchanged(fields_of(node), runner.reads, listed):
                self._helper_results[method] = runner.reads, result if listed is None else listed[:]
        except exception_or_panic():  # The caller repeats the call on its own node.
            return False
        finally:
            runner.reads = outer
        return method in self._helper_results

    def _is_unchanged(self, fields: dict[str, Any], reads: Reads, beside: Any = None) -> bool:
        """Return whether `fields` still have the values that `reads` logged.

        Also return False if one of them contains the object `beside`, such as a method's result.
        """
        try:
            return not self._values.changes(fields, self._columns, reads, beside)
        except _NO_VALUE:
            return False
