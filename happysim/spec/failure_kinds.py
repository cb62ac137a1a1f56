"""The identity of a failure, its *kind*: what two counterexamples of one bug have in common.

    failure                   its kind
    ------------------------  -------------------------------------------------
    an exception              its class, and the user's line that led to it; those of its cause too
    a program's deadlock      its line, and the functions that wait
    a violation               the check that has failed in the user's code (`identity/`)
    that of a built-in        the wording of its message (`message_kinds.py`)
    a missed goal             the wording of the message of the user's goal
    an inconsistent history   there is only one
    an entry without quorum   there is only one

Shrinkers keep it (`same_failure.py`), a replay compares it with the saved one (`saved_failure.py`),
and a long check lists each once for the faults that it needs (`injected_faults.py`).
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable
from contextlib import AbstractContextManager

from happysim.model.raised import Raised, raised_in
from happysim.sandbox.function_marks import FunctionMark
from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.spec.identity.failed_check import check_in, reason_of_part
from happysim.spec.judging.skipped_failures import skipping
from happysim.spec.message_kinds import kind_of_message
from happysim.spec.property import Property
from happysim.spec.property_marks import HAS_ONE_FAILURE, PARTS
from happysim.spec.verdict import Broken

# A mark on the function of `recovers`: that of its goal, with whose message a reason begins.
GOAL: FunctionMark[object] = FunctionMark("happysim_goal", default=None)

# What the engines, of any release, write in place of a goal's message or after it.
_AROUND_GOAL = re.compile(
    r"^(?:liveness violated|not true|it does not stay true|hot|the monitor stays hot)(?=$|[,:]).*"
    r"|^no (?:calm|fault-free) run .*|, from step \d+ on$|: false after step .*"
)
_WAITING_FUNCTION = re.compile(r"([\w.<>]+)(?: awaits |(?<!\.py), line \d)")


def kind_of_failure(prop: Property, reason: str, names: Collection[str]) -> str:
    """Return the kind of the failure of `prop` with `reason`. `names` are those of its nodes."""
    if (raised := raised_in(reason)) is not None and raised.handler:
        return _kind_of_raised(raised, names)
    if check := check_in(reason):
        return check.kind
    if prop.sort.is_of_clients or HAS_ONE_FAILURE.of(prop.function):
        return ""  # The message is ours, and describes the run instead of its cause.
    message = " ".join(reason.partition("\n")[0].split())
    for part in PARTS.of(prop.function):
        if f"{message}: ".startswith(f"{part.name}: "):
            return f"{part.name}: {kind_of_failure(part, message[len(part.name) + 2 :], names)}"
    # After these messages, a semicolon begins our description of the run.
    first_clause = message.partition("; ")[0]
    if prop.is_of_liveness or GOAL.is_on(prop.function):
        return _kind_of_missed_goal(first_clause, GOAL.of(prop.function) or prop.function, names)
    if prop.is_of_deadlock:
        message = first_clause
    return kind_of_message(message, prop.function, names)


def kind_of_verdict(verdict: Broken) -> str:
    """Return the kind of failure that the counterexample `verdict` shows."""
    return kind_of_failure(verdict.of, verdict.reason, verdict.of.scenario.tables.names)


def has_place_in_code(reason: str) -> bool:
    """Return whether the kind of the failure `reason` is a line of the user's code."""
    return raised_in(reason) is not None or check_in(reason) is not None


def reason_at_deadline(prop: Property, after_steps: str | None, simulated: str) -> str:
    """Return the message of `prop` `after_steps`, or else the reason that was `simulated`.

    The steps to a missed goal end at its cause, where the goal may still be unmet in another way.
    """
    if after_steps is None or not (after_steps or check_in(after_steps)):
        return simulated
    names = prop.scenario.tables.names
    kinds = {kind_of_failure(prop, reason, names) for reason in (after_steps, simulated)}
    return simulated if prop.is_of_liveness and len(kinds) > 1 else after_steps


def _kind_of_raised(raised: Raised, names: Collection[str]) -> str:
    if raised.is_deadlock:
        return f"deadlock of {waiting_functions(raised.message)} ({raised.where})"
    if raised.line is None:  # An external node has only its message.
        return f"{kind_of_message(raised.message, None, names)} ({raised.where})"
    name = re.split(r"[:\n]", raised.message)[0]
    if cause := raised.cause:
        cause_name, line = cause
        name += f" from {cause_name} in {line.function}, line {line.number}"
    if inner := raised.library_line:
        return f"{name} ({raised.where}, through {inner.function}, line {inner.number})"
    return f"{name} ({raised.where})"


def waiting_functions(deadlock: str) -> list[str]:
    """Return the functions in which tasks and threads wait, by the text of their `deadlock`."""
    return sorted(set(_WAITING_FUNCTION.findall(deadlock)))


def _kind_of_missed_goal(message: str, goal: object, names: Collection[str]) -> str:
    code = getattr(goal, "__code__", None)
    if code is not None and owner_of_file(code.co_filename) in (Owner.ENGINE, Owner.PROTOCOL):
        return ""  # Our goals describe the last state instead of its cause.
    return kind_of_message(_AROUND_GOAL.sub("", message), goal, names)


def skipping_with_parts(
    properties: Iterable[Property], is_unwanted: Callable[[Property, str], bool]
) -> AbstractContextManager[None]:
    """Like `skipping`, but also for the parts of `properties`, which a search checks one by one."""
    wholes = {part: whole for whole in properties for part in PARTS.of(whole.function)}

    def is_skipped(prop: Property, reason: str) -> bool:
        if is_unwanted(prop, reason):
            return True
        return prop in wholes and is_unwanted(wholes[prop], reason_of_part(prop.name, reason))

    return skipping(is_skipped)
