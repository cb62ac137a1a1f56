"""`PropertyError`: a property's function is itself wrong, so it says nothing about the system."""

from __future__ import annotations

from collections.abc import Coroutine, Iterator
from typing import Any, NoReturn

from happysim.errors import HappysimError, reads_clock
from happysim.model.program_control import RunsDiffer
from happysim.sandbox.internal_errors import raise_if_internal
from happysim.sandbox.panics import is_panic
from happysim.sandbox.watchdog import end_if_out_of_memory
from happysim.spec.assertions.detection import is_failed_assertion
from happysim.spec.assertions.explanation import explain
from happysim.spec.judging.advice import misuse_of_world, unfit_function
from happysim.spec.judging.judged import Judged
from happysim.spec.judging.sort import Sort
from happysim.step.usage.declarations import users_function
from happysim.step.usage.source import at_definition
from happysim.worlds.world import World


class PropertyError(HappysimError):
    """A property is defined incorrectly, raised an exception, or returned an invalid result.

    A failed assertion in a property is a violation, not an error.
    """

    def __init__(self, *args: object, of: Any = None) -> None:
        super().__init__(*args)
        self.of = of  # the `Property` that was being evaluated, or None

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), self.args, {**vars(self), "of": None}  # A property is not sent.


class NotInSimulation(PropertyError, AttributeError):
    """A property has read what only a search has. That is not a bug of the simulated run.

    It is an `AttributeError` too, so that a property can test with `hasattr`.
    """


def raise_unless_failed_assertion(prop: Judged, error: BaseException, function: object) -> None:
    """Return only if `error`, which `function` has raised, is a failed assertion of `prop`.

    Raises `PropertyError` for other errors, and passes interrupts on.
    """
    end_if_out_of_memory(error)
    is_assertion = is_failed_assertion(error)
    if not (is_assertion or isinstance(error, Exception | SystemExit) or is_panic(error)):
        raise error
    # A failed assertion in a `when=` predicate or a sequential specification is an error.
    is_own = function is prop.function or prop.sort is Sort.MONITOR
    if not is_assertion or not is_own or prop.sort.is_of_clients:
        raise_as_property_error(prop, error)


def raise_as_property_error(prop: Judged, error: BaseException) -> NoReturn:
    """Raise `PropertyError` for `error`, which one of the functions of `prop` has raised."""
    raise_if_internal(error)
    if isinstance(error, PropertyError):
        error.of = prop
        raise error  # From a part of `together`. Its message already names that part.
    if isinstance(error, RunsDiffer):  # A read has replayed a program, which is the one to blame.
        raise error
    if isinstance(error, HappysimError):
        raise PropertyError(f"property {prop.name}: {error}", of=prop) from error
    if unfit := unfit_function(prop, error):
        remedy, code = unfit
        raise at_definition(PropertyError(f"property {prop.name}: {remedy}", of=prop), code)
    if problem := misuse_of_world(error):
        raise PropertyError(f"property {prop.name}: {problem}", of=prop) from error
    detail = f": {error}" if str(error) else ""
    raise PropertyError(
        f"property {prop.name} raised {type(error).__name__}{detail}; {_advice_on(error)}", of=prop
    ) from error


def _advice_on(error: BaseException) -> str:
    is_of_none = isinstance(error, AttributeError) and error.name and error.obj is None
    if is_of_none:
        return (
            "if that is a node's `impl`, it is None until it has started and while it is down, so "
            "test `node.is_up` first"
        )
    return "a property returns True, False or a message that says what is wrong"


def invalid_answer_error(prop: Judged, answer: object) -> PropertyError:
    """Return the error for an `answer` that a property of this sort may not return."""
    hint = " (is a `return` missing?)" if answer is None else ""
    wanted = "True, False or a message that says what is wrong"
    if prop.sort is Sort.REACHABLE:
        wanted = "True or False"
    shown = f"{answer!r:.60}{hint}"
    if isinstance(answer, Coroutine):
        answer.close()
        shown = "a coroutine (a property cannot wait, so remove `async`)"
    elif isinstance(answer, Iterator):
        shown = "an iterator (pass it to all(...) or any(...))"
    error = PropertyError(f"property {prop.name} returned {shown}; return {wanted}", of=prop)
    if function := users_function(prop.function):
        return at_definition(error, function.__code__)
    return error


def ambiguous_goal_error(prop: Judged, failed_assertion: BaseException) -> PropertyError:
    """Return the error for a `reachable` property that both asserts and returns a value."""
    return PropertyError(
        f"property {prop.name}: {explain(failed_assertion)}; a @reachable describes its goal "
        "either with asserts or with its return value, not both; to state an invariant, use "
        "@always",
        of=prop,
    )


def collect_or_raise(error: PropertyError, world: World) -> str:
    """Return the text of `error` as a violation's reason, or else raise it.

    It is a violation if the scenario of `world` collects errors (`Scenario.errors`).
    """
    end_if_out_of_memory(error)
    raise_if_internal(error)
    errors = getattr(getattr(world, "tables", None), "errors", None)
    # Under a timing, a search without times leaves a property that reads the time to the others.
    if errors is None or (reads_clock(error) and world.tables.declared.timing is not None):
        raise error
    errors[str(error)] = error
    return str(error)
