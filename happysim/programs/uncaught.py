"""Decides what follows from an exception that has ended a task, a thread or a job of a program.

If nothing retrieves it, and it has passed through the user's code, the program fails. If it has
stayed inside libraries, or if the program may yet retrieve it, the verdict gets a doubt.
"""

from __future__ import annotations

import asyncio
import re
import socket
import traceback
from dataclasses import replace

from happysim.model.note import Note, NoteKind, answered, doubt
from happysim.model.raised import Tolerated, error_stack
from happysim.model.stack_text import stack_lines
from happysim.model.uncaught import (
    UNCAUGHT,
    Fate,
    Uncaught,
    is_accident,
    is_of_fault,
    is_typo,
    set_aside,
)
from happysim.programs.config import ProgramConfig
from happysim.programs.frames import place_of_error
from happysim.sandbox import error_marks
from happysim.sandbox.cpython import locals_of
from happysim.sandbox.ownership import Owner, owner_of_file

ADDRESS = re.compile(r"\b0x[0-9a-f]{6,}\b")
_CONNECTIONS = asyncio.StreamReader, asyncio.StreamWriter, socket.socket
# No word of `allows=` accepts every exception.
_TOO_GENERAL = Exception, BaseException, object


def is_failure(config: ProgramConfig, error: BaseException, fate: Fate) -> bool:
    """Return whether the program of `config` fails, because nothing will retrieve `error`."""
    if Tolerated.UNCAUGHT_EXCEPTIONS in config.tolerated or fate in (Fate.DISCARDED, Fate.LOST):
        return False
    if _is_routine(error, fate) or _waiver_for(config, error) in config.allows:
        return False
    return _is_from_user(config, error)


def fate_after_cancel(config: ProgramConfig, error: BaseException, is_blind: bool) -> Fate | None:
    """Return the fate of the unread `error` of a task that is cancelled, or None if it is routine.

    That `is_blind` if the user's code does it, and the task has not lost a race.
    """
    if is_of_fault(error) or not _is_from_user(config, error):
        return None
    if is_blind:
        # Speculative work may raise on purpose, and then is not needed any more.
        return Fate.CANCELLED if is_accident(error) else Fate.DISCARDED
    return Fate.DISCARDED if is_accident(error) else None


def _is_from_user(config: ProgramConfig, error: BaseException) -> bool:
    frames = (frame for frame, _ in traceback.walk_tb(error.__traceback__))
    return any(config.ownership.of_frame(frame) is Owner.USER for frame in frames)


def add_advice(config: ProgramConfig, error: BaseException, fate: Fate) -> None:
    """Let the failure `error` say what its `fate` was, and how to accept that."""
    while isinstance(error, BaseExceptionGroup) and len(error.exceptions) == 1:
        error = error.exceptions[0]
    line = config.allows_line.format(_waiver_for(config, error))
    error_marks.ADVICE.put(error, f"; it {fate.value}; to accept that, {line}")


def note_uncaught(config: ProgramConfig, error: BaseException, fate: Fate) -> None:
    """Give the verdict a doubt about `error`, which is no failure, or a note if it is routine."""
    if _is_routine(error, fate):
        note_set_aside(config, error, fate.value)
        return
    record_uncaught(config, error, fate)
    config.notes.assumptions.add(doubt_if_kept(config, error, fate))


def note_set_aside(config: ProgramConfig, error: BaseException, what: str) -> None:
    """Let the verdict say `what` the handled `error` did, as in "ended a task".

    That is a doubt if it can only be a bug.
    """
    if is_typo(error):
        config.notes.assumptions.add(_doubt_about(config, error, what))
    else:
        config.notes.assumptions.add(set_aside(_text_of(config, error, what), error))


def record_uncaught(config: ProgramConfig, error: BaseException, fate: Fate) -> None:
    """Count `error` for the evidence of the current run."""
    found = Uncaught(type(error).__name__, place_of_error(error, config.ownership), fate)
    if found not in UNCAUGHT.found and fate is not Fate.REFUSED:
        stack = error_stack(f"traceback in program {config.name}", error, config.ownership)
        found = replace(found, traceback=ADDRESS.sub("0x0", "\n".join(stack_lines([stack]))))
    UNCAUGHT.found.setdefault(found)


def doubt_if_kept(config: ProgramConfig, error: BaseException, fate: Fate) -> Note:
    """Return the doubt for a program that never reads `error`, or a plain note if it is routine."""
    # The servers of a suite crash all the time, and their peers keep the tasks that called them.
    is_call_of_peer = fate is Fate.HELD and config.has_own_machine and is_of_fault(error)
    if is_call_of_peer or _is_routine(error, fate):
        return set_aside(_text_of(config, error, fate.value), error)
    return _doubt_about(config, error, fate.value)


def _doubt_about(config: ProgramConfig, error: BaseException, what: str) -> Note:
    note = Note(NoteKind.UNHANDLED, _text_of(config, error, what))
    note = doubt(note, waiver=_waiver_for(config, error), place="program")
    return answered(note, config.allows)


def _text_of(config: ProgramConfig, error: BaseException, what: str) -> str:
    place = place_of_error(error, config.ownership)
    return f"{type(error).__name__}{place and f' ({place})'} {what}"


def _waiver_for(config: ProgramConfig, error: BaseException) -> str:
    """Return the word of `config.allows` that accepts `error`, or else the one that would."""
    while isinstance(error, BaseExceptionGroup) and len(error.exceptions) == 1:
        error = error.exceptions[0]
    kind, *bases = type(error).__mro__
    words = [f"raises:{base.__name__}" for base in bases if base not in _TOO_GENERAL]
    return next((word for word in words if word in config.allows), f"raises:{kind.__name__}")


def _is_routine(error: BaseException, fate: Fate) -> bool:
    """Return whether correct programs leave such an `error` unretrieved."""
    if fate in (Fate.REPORTED, Fate.LOST):
        return not is_accident(error)
    if not is_of_fault(error):
        return False
    # Code that waits only for a quorum leaves the jobs for the other peers unread.
    return fate in (Fate.JOB, Fate.GATHERED) or _has_served_a_connection(error)


def _has_served_a_connection(error: BaseException) -> bool:
    """Return whether `error` has ended a task or a thread whose argument is a connection."""
    for frame, _ in traceback.walk_tb(error.__traceback__):
        if owner_of_file(frame.f_code.co_filename) not in (Owner.PYTHON, Owner.ENGINE):
            values = locals_of(frame)
            parameters = frame.f_code.co_varnames[: frame.f_code.co_argcount]
            return any(isinstance(values.get(name), _CONNECTIONS) for name in parameters)
    return False
