"""Decides whether a failure on the current code is the one that a trace has saved.

The identity is that of `failure_kinds.py`. But a trace has only some digests and its reason as one
line of text, and the code has changed since: lines have moved, and functions may have other names.
"""

from __future__ import annotations

import re
from pathlib import Path

from happysim.model.raised import Raised, raised_in, stacks_of
from happysim.sandbox.source_files import source_of
from happysim.spec.failure_kinds import kind_of_failure, waiting_functions
from happysim.spec.identity.failed_check import FailedCheck, check_in, short_digest
from happysim.spec.identity.observation import digests_in
from happysim.spec.identity.phrases import literals_of, scopes_named_by
from happysim.spec.message_kinds import calls_in, is_older_text_of, kind_of_message, without_calls
from happysim.spec.property import Property
from happysim.spec.property_marks import PARTS
from happysim.trace.file.format import Trace, one_line
from happysim.trace.file.setup import FAILED_CHECK, RAISING_LINE, digest_of_raising_line

# An exception in the header `reason`. That of a test has neither a handler nor a message.
_EXCEPTION = re.compile(r"(?:.*? raised )?(?P<name>[\w.<>]+)(?P<message>.*) \((?P<place>[^()]*)\)")
_STATEMENT = re.compile(r":? assert .*")
_DEADLOCK = re.compile(r"^(dead|live)lock: | raised \S*Stuck\b")
_PLACE = re.compile(r"(?P<file>.*), line \d+, in (?:.*\.)?(?P<function>.+)")
# The first line of a saved reason is taken to have at most so many words.
_WORDS_MAX = 200


def is_saved_failure(trace: Trace, prop: Property, reason: str, as_recorded: bool) -> bool:
    """Return whether the failure of `prop` with `reason` is that of `trace`.

    `as_recorded` says that its run has the saved steps and states.
    """
    names = prop.scenario.tables.names
    raised = raised_in(reason)
    if raised is not None and raised.is_deadlock:
        is_alike = waiting_functions(trace.reason) == waiting_functions(reason)
        return bool(_DEADLOCK.search(trace.reason)) and (as_recorded or is_alike)
    if raised is not None and raised.handler:
        return _is_saved_exception(trace, raised, prop, as_recorded)
    if reason in (prop.scenario.errors or ()):
        error = kind_of_message(one_line(reason), None, names)
        return error == kind_of_message(trace.reason, None, names)
    if as_recorded:  # The system does what it did, so only the message was reworded.
        return True
    if prop.is_of_deadlock and set(_waits_in(reason)) <= set(_waits_in(trace.reason)):
        return True  # A cycle is found before the others that were saved begin to wait for it.
    is_saved = _is_saved_check(trace, prop, check_in(reason))
    return _has_saved_wording(trace, prop, reason) if is_saved is None else is_saved


def _waits_in(deadlock: str) -> list[str]:
    return deadlock.partition(": ")[2].split("; ")


def _is_saved_check(trace: Trace, prop: Property, check: FailedCheck | None) -> bool | None:
    """Return whether `check` is the one that `trace` has saved, or None if only the text can say.

    A saved site or phrase that has not failed again counts only if it is still in the code.
    Otherwise it was edited, and may be the one that fails now.
    """
    if check is None or FAILED_CHECK not in trace.setup:
        return None
    saved = trace.setup[FAILED_CHECK].split("-")
    scopes = scopes_named_by(prop.function)
    in_code = {*check.nearby, *digests_in(scopes, literals_of(scopes))}
    for part in PARTS.of(prop.function):
        in_code.add(short_digest(part.name))
    if in_code.intersection(saved).difference(check.digests):
        return False
    return True if saved[0] in check.sites and not check.wording else None


def _has_saved_wording(trace: Trace, prop: Property, reason: str) -> bool:
    if one_line(reason) == trace.reason:
        return True
    if is_older_text_of(trace.reason, reason) and calls_in(trace.reason) in ([], calls_in(reason)):
        return True
    names = prop.scenario.tables.names
    first_line, _, rest = reason.partition("\n")
    saved = [trace.reason]
    # Earlier releases did not name the call of a helper, and an only call is never named.
    if len(calls_in(first_line)) != len(calls_in(trace.reason)):
        first_line = without_calls(first_line)
        saved = [without_calls(trace.reason)]
    kind = kind_of_failure(prop, one_line(first_line), names)
    if rest:  # The trace does not show where its first line ended.
        words = trace.reason.split()[:_WORDS_MAX]
        saved += (" ".join(words[:count]) for count in range(1, len(words)))
    return any(kind_of_failure(prop, text, names) == kind for text in saved)


def _is_saved_exception(trace: Trace, raised: Raised, prop: Property, as_recorded: bool) -> bool:
    old = _EXCEPTION.fullmatch(trace.reason)
    new = _EXCEPTION.fullmatch(one_line(str(raised)))
    if old is None or new is None:
        return trace.reason == one_line(str(raised))
    if old["name"].rpartition(".")[2] != new["name"].rpartition(".")[2]:
        return False
    names = prop.scenario.tables.names
    messages = [match["message"] for match in (old, new)]
    if new["name"] == "AssertionError":  # Earlier releases saved no statement, or that of pytest.
        messages = [_STATEMENT.sub("", message) for message in messages]
    wordings = {kind_of_message(message, None, names) for message in messages}
    has_same_words = len(wordings) == 1 or not old["message"]
    place = _PLACE.fullmatch(old["place"])
    if place is None:
        return has_same_words and old["place"] == new["place"]
    if not _is_in_saved_function(raised, place["file"], place["function"]):
        return False
    has_same_number = old["place"] == new["place"]
    if RAISING_LINE not in trace.setup:
        # One line may wrap the exceptions of many bugs.
        return has_same_words or (has_same_number and raised.cause is None)
    if trace.setup[RAISING_LINE] == digest_of_raising_line(raised.reason):
        return has_same_number or has_same_words
    # The line was edited, or another one raises.
    return as_recorded and has_same_number and messages[0] == messages[1]


def _is_in_saved_function(raised: Raised, file: str, function: str) -> bool:
    """Return whether `raised` comes from `function` in `file`, or may under that one's new name."""
    place = _PLACE.fullmatch(raised.where)
    if place is not None and place["function"] == function:
        return True
    # Earlier releases saved the innermost line, even if that was in a library.
    for stack in stacks_of(raised.reason)[:1]:
        if any(Path(line.file).name == file and not line.is_own for line in stack.lines):
            return True
    line = raised.line
    if line is None or Path(line.file).name != file:
        return False
    return f"def {function}(" not in source_of(line.file)
