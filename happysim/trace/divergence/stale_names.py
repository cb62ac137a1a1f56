"""Detects steps that name a node, message, timer or action that no longer exists.

Such a step can never be enabled again, so its trace would pass whatever the code does.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Iterable, Iterator, Sequence

from happysim.content.codec import field_names
from happysim.model.actions import action_name
from happysim.model.choice import OF_CUTS, OF_MESSAGES, Choice, Kind
from happysim.model.fault_steps import OfCut
from happysim.model.message_class import declared_class
from happysim.model.node import Handlers
from happysim.model.tcp.notices import NOTICE_NAMES
from happysim.model.tcp.text import split_connection
from happysim.model.timer import is_named
from happysim.model.waiting.text import is_answer, is_answer_name
from happysim.step.process import NodeProcess
from happysim.trace.file.canonical_values import is_too_large
from happysim.trace.file.spelling import suggested_spelling
from happysim.worlds.step_lookup import is_skipped
from happysim.worlds.world import World


def stale_name(text: str, world: World, with_fields: bool = False) -> str:
    """Describe a name in the choice `text` that the code no longer has, or return "".

    The fields of a message count only `with_fields`. A replay finds a message by its class, its
    link and its cause, so a fix may change them.
    """
    choice = Choice.parse(text)
    if choice is None or is_skipped(choice, world):
        return ""
    if missing := missing_process(text, world):
        return missing
    target, message = choice.node, choice.what
    if choice.kind is Kind.INVOKE:
        target, _, message = choice.what.partition(" ")
    handlers = list(handlers_of(world, target))
    if not handlers or any(each.is_open or each.is_program for each in handlers):
        return ""
    if choice.kind in (*OF_MESSAGES, Kind.INVOKE):
        message, _ = split_connection(message)
        is_notice = declared_class(message) in NOTICE_NAMES
        if is_notice and world.tables.network.has_connections:  # It needs no handler.
            return ""
        message = re.sub(r" as call \d+( of \S+)?$", "", message)
        return _message(target, message, handlers, with_fields)
    names = {
        Kind.FIRE: ("timer", [name for each in handlers for name in each.timers]),
        Kind.ACT: ("action", [name for each in handlers for name in each.actions]),
    }
    what, there = names.get(choice.kind, ("", [choice.what]))
    name = action_name(choice.what) if choice.kind is Kind.ACT else choice.what
    if not (is_named(name, there) if choice.kind is Kind.FIRE else name in there):
        return f"{target} no longer has the {what} {name}; it has {_listed(there)}"
    return ""


def missing_process(text: str, world: World) -> str:
    """Say which process the choice `text` names that `world` lacks; return "" if there is none."""
    choice, known = Choice.parse(text), world.tables.names
    if choice is None:
        return ""
    if choice.kind in OF_CUTS and is_skipped(choice, world):
        # A simulation's cut may have any text, and its replay ignores unknown names.
        meant = suggested_spelling(text) if world.tables.faults.cuts else ""
        return f"`{text}` names no link; write `{meant}`" if meant not in ("", text) else ""
    for name in _processes(choice):
        if name not in known:
            return f"the scenario no longer has {name}; it has {_listed(known)}"
    return ""


def _processes(choice: Choice) -> list[str]:
    """Return the names of the processes that `choice` mentions."""
    fault = choice.fault
    if isinstance(fault, OfCut) and fault.listed is None:
        # In an older trace, a cut's name may only look like a list of nodes.
        return [*(fault.link or ())]
    if fault is not None and fault.nodes:
        return [*fault.nodes]
    if choice.kind is Kind.INVOKE:
        return [choice.node, choice.what.partition(" ")[0]]
    return [name for name in (choice.source, choice.node) if name]


def handlers_of(world: World, name: str) -> Iterator[Handlers]:
    """Yield the handlers of each class that the node `name` may run; none for a script."""
    slot = world.tables.slot_of.get(name)
    process = None if slot is None else world.tables.processes[slot]
    if isinstance(process, NodeProcess):
        for each in process.versions:
            yield each.kind.happysim_handlers


def _message(target: str, text: str, handlers: Sequence[Handlers], with_fields: bool) -> str:
    kinds = dict.fromkeys(kind for each in handlers for kind in each.receives)
    name = declared_class(text)
    if is_answer_name(name) and any(map(is_answer, kinds)):
        return ""  # The step of its request names the method.
    fields = [field_names(kind) for kind in kinds if kind.__name__ == name]
    if not fields:
        declared = [known for each in handlers for known in each.message_names]
        return f"{target} no longer handles {name}; it handles {_listed(declared)}"
    named = _fields_in(text) if with_fields else None
    # A message that has only gained fields can still be matched.
    if named is None or any(set(named) <= set(each) for each in fields):
        return ""
    return f"{name} had the fields {_listed(named)}, but now has {_listed(fields[0])}"


def _fields_in(text: str) -> tuple[str, ...] | None:
    """Return the field names in the message `text`, or None if it does not name them."""
    if is_too_large(text):
        return None
    try:
        call = ast.parse(text, mode="eval").body
    except (SyntaxError, ValueError, MemoryError, RecursionError):
        return None
    if not isinstance(call, ast.Call) or call.args:
        return None
    return tuple(each.arg or "" for each in call.keywords)


def _listed(names: Iterable[str]) -> str:
    return ", ".join(dict.fromkeys(names)) or "none"
