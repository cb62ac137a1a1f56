"""Infers the calling conventions of a user's CRDT from a few trial calls, before the search.

The calls show whether its functions change a replica or return a new one. They also turn wrong
arguments into errors, which would otherwise be false alarms or vacuous passes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from itertools import islice
from typing import Any, TypeVar

from happysim.errors import HappysimError, ScenarioError
from happysim.model.adopted import Saved
from happysim.sandbox.early_bindings import rebind_from
from happysim.sandbox.intercept import watch
from happysim.suites.crdts.data_type import Conventions, DataType, Definition, Pick, Updated

_T = TypeVar("_T")
# The exceptions with which an update may reject a call, as `set.remove` does.
_PRECONDITIONS = (LookupError, ValueError, AssertionError)
_TRIALS_MAX = 1000


def probed(definition: Definition) -> DataType:
    """Return `definition` as a `DataType` with its inferred conventions.

    Raises `ScenarioError` if the CRDT cannot be checked.
    """
    watch()
    for each in (definition.kind, definition.receive, *(it.function for it in definition.updates)):
        rebind_from(each)
    data_type = DataType(definition, Conventions())
    first, second = _new_replicas(data_type)
    data_type = DataType(definition, _conventions_of_updates(data_type, first))
    return DataType(definition, _conventions_of_receive(data_type, first, second))


def _new_replicas(data_type: DataType) -> tuple[Saved, Saved]:
    definition = data_type.definition
    first, second = (
        _checked(definition, f"the constructor, given {each!r},", partial(data_type.new, each))
        for each in definition.ids[:2]
    )
    for part in ("value", "state") if definition.state else ("value",):
        _checked(definition, f"{part}=", partial(data_type.check_comparable, first, part))
    if differ := data_type.difference(first, second):
        raise ScenarioError(
            f"{definition.title}: two new replicas already differ, with {differ[0]} and "
            f"{differ[1]}; leave the replica's name out of what value= and state= return"
        )
    return first, second


def _checked(definition: Definition, what: str, call: Callable[[], _T]) -> _T:
    try:
        return call()
    except HappysimError:
        raise
    except Exception as error:
        raise ScenarioError(
            f"{definition.title}: {what} raised {_text(error)} (each replica is created with its "
            f"name as the only argument, here {definition.ids[0]!r})"
        ) from error


def _text(error: Exception) -> str:
    return f"{type(error).__name__}: {error}"


def _outcomes(call: Callable[[Pick], _T]) -> Iterator[_T | Exception]:
    """Yield the result or exception of `call(pick)` for every sequence of options from `pick`."""
    pending: list[list[int]] = [[]]

    def pick(given: list[int], used: list[int], labels: Sequence[Any]) -> Any:
        if len(used) == len(given):
            pending.extend([*used, other] for other in range(1, len(labels)))
            given.append(0)
        used.append(given[len(used)])
        return labels[used[-1]]

    while pending:
        try:
            yield call(partial(pick, pending.pop(), []))
        except HappysimError:
            raise
        except Exception as error:
            yield error


def _conventions_of_updates(data_type: DataType, new: Saved) -> Conventions:
    """Infer whether updates mutate a replica, and which exceptions mean a failed precondition.

    It tries each update on `new`, a replica in its initial state.
    """
    preconditions, mutates = set[tuple[int, type]](), False
    for index in range(len(data_type.definition.updates)):
        for outcome in islice(
            _outcomes(partial(data_type.call_update, new, index, 1)), _TRIALS_MAX
        ):
            if isinstance(outcome, _PRECONDITIONS):
                preconditions.add((index, type(outcome)))
            elif not isinstance(outcome, Exception):
                mutates |= outcome[0].snapshot != new.snapshot
    return Conventions(updates_return=not mutates, preconditions=frozenset(preconditions))


def _conventions_of_receive(data_type: DataType, first: Saved, second: Saved) -> Conventions:
    """Infer whether `merge` or `apply` mutates a replica or returns a new one, and what it takes.

    It updates the replica `first`, and sends the state or the operations to the replica `second`.
    """
    definition = data_type.definition
    run = _effective_run(data_type, first, second)
    conventions = data_type.conventions
    if definition.is_state_based:
        if definition.state is not None:
            conventions = replace(conventions, merges_states=_merges_states(data_type, run, second))
        payloads = [DataType(definition, conventions).payload(run[-1].replica)]
    else:
        payloads = [each.operation for each in run if each.operation is not None]
    name, replica = "merge=" if definition.is_state_based else "apply=", second
    returning = replace(conventions, receive_returns=True)
    for payload in payloads:
        call = partial(data_type.call_receive, replica, payload, len(run))
        if _checked(definition, name, call)[0].snapshot != replica.snapshot:
            return conventions
        replica = DataType(definition, returning).receive(replica, payload, len(run))
    return returning


def _merges_states(data_type: DataType, run: list[Updated], receiver: Saved) -> bool:
    """Return whether the user's `merge` takes the result of `state`, instead of a whole replica.

    It tries to merge the last replica of the update sequence `run` into `receiver`.
    """
    definition, errors = data_type.definition, []
    for merges_states in (True, False):
        trial = DataType(definition, Conventions(merges_states=merges_states))
        try:
            trial.call_receive(receiver, trial.payload(run[-1].replica), len(run))
        except Exception as error:
            errors.append(error)
        else:
            return merges_states
    raise ScenarioError(
        f"{definition.title}: merge= accepts neither a state ({_text(errors[0])}) nor a replica "
        f"({_text(errors[1])})"
    ) from errors[0]


def _effective_run(data_type: DataType, new: Saved, other: Saved) -> list[Updated]:
    """Return a shortest sequence of updates that changes the value of the initial replica `new`.

    Raises `ScenarioError` if there is none, or if one of the updates has only raised exceptions.
    `other` is a second initial replica, used only to suggest `apply_locally=True` in that error.
    """
    definition = data_type.definition
    # Turn preconditions off, so that their exceptions are seen here. `receive_returns` is safe to
    # assume, because an `apply` that mutates its replica is unlikely to return another one.
    conventions = replace(data_type.conventions, preconditions=frozenset(), receive_returns=True)
    trial = DataType(definition, conventions)
    errors, has_worked, found = dict[int, Exception](), set[int](), list[Updated]()
    unapplied = False
    for index, run, outcome in islice(_runs(trial, new), _TRIALS_MAX):
        if isinstance(outcome, Exception):
            errors.setdefault(index, outcome)
            continue
        has_worked.add(index)
        if outcome is not None and not found:
            if _checked(definition, "value=", partial(trial.difference, new, outcome.replica)):
                found = [*run, outcome]
            elif not run and outcome.operation is not None:
                apply = partial(trial.receive, other, outcome.operation, 1)
                unapplied |= bool(trial.difference(other, _checked(definition, "apply=", apply)))
        if found and len(has_worked) == len(definition.updates):
            return found
    for index in sorted(errors.keys() - has_worked):
        raise ScenarioError(
            f"{definition.title}: {definition.updates[index].label} raised "
            f"{_text(errors[index])}, and it worked in no state that was tried; correct it, or "
            "guard it with a condition"
        ) from errors[index]
    if found:
        return found
    advice = "check updates= and value="
    if unapplied:
        advice = "if an update only prepares an operation, pass apply_locally=True"
    raise ScenarioError(
        f"{definition.title}: no sequence of up to {definition.operations} updates changes the "
        f"value of a replica, so every law would hold vacuously; {advice}"
    )


def _runs(
    data_type: DataType, new: Saved
) -> Iterator[tuple[int, list[Updated], Updated | Exception | None]]:
    """Try sequences of updates on the initial replica `new`, breadth first.

    Yields (index of the last update, results of the earlier ones, result or exception of the last).
    """
    runs: list[list[Updated]] = [[]]
    for run in runs:
        replica = run[-1].replica if run else new
        for index in range(len(data_type.definition.updates)):
            for outcome in _outcomes(partial(data_type.update, replica, index, len(run) + 1)):
                yield index, run, outcome
                if isinstance(outcome, Updated) and len(run) + 1 < data_type.definition.operations:
                    runs.append([*run, outcome])
