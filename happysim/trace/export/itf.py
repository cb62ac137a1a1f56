"""A run in the Informal Trace Format (ITF) of Apalache and Quint.

Source: Apalache's ADR-015, <https://apalache-mc.org/docs/adr/015adr-trace.html>. A value for which
ITF has no form is a variant whose tag is the name of its Python class.
"""

from __future__ import annotations

import dataclasses
import enum
import keyword
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from happysim.content.codec import field_names
from happysim.content.describe import describe
from happysim.content.freeze import Frozen, freeze
from happysim.content.json_form import frozen_form
from happysim.content.names import Name
from happysim.errors import FreezeError
from happysim.model.faults import unlimited
from happysim.model.program_node import ProgramNode, is_program
from happysim.model.waiting.text import result_of
from happysim.search.schedule import Run
from happysim.step.local_step import NodeState, ScriptState, is_response, response_parts
from happysim.step.process import NodeProcess
from happysim.trace.export.json_text import json_text
from happysim.trace.export.steps import loop_start
from happysim.trace.render.tracebacks import outcome_of
from happysim.worlds.tables.rows import STATUS
from happysim.worlds.world import World

_SPECIFICATION = "https://apalache-mc.org/docs/adr/015adr-trace.html"
# Names of nodes are keys of maps and not variables, because they may be any text.
_VARIABLES = ("nodes", "programs", "clients", "in_flight", "history", "faults_left", "partition")
# The variables that `quint run --mbt` adds, and that drivers of real code read.
_ACTION, _PICKS = "mbt::actionTaken", "mbt::nondetPicks"


def itf(run: Run, *, title: str = "", ending: str = "broken", quint: bool = False) -> str:
    """Return `run` as ITF, with the step that led to each state in its `#meta`.

    `title` becomes the description. `ending` is "broken", or "reached" for a witness. With
    `quint`, the arguments of steps have exactly the form that Quint writes, which itf-py rejects.
    """
    meta: dict[str, Any] = {
        "format": "ITF",
        "format-description": _SPECIFICATION,
        "description": title,
    }
    if outcome := outcome_of(run, ending):
        meta["outcome"], meta["reason"] = outcome
    if len(run.worlds) == len(run.schedule):
        # A handler that raises leads to no state.
        meta["failed_action"] = str(run.schedule[-1])
    budgets = [name for name, left in run.worlds[0].faults_left.items() if 0 < left < unlimited]
    steps = _steps_taken(run, quint)
    states = [
        {"#meta": _step_to(run, index), **_state(world, budgets), **taken}
        for index, (world, taken) in enumerate(zip(run.worlds, steps, strict=False))
    ]
    of_cuts = ("cut_links",) if run.worlds[0].tables.faults.cuts else ()
    head: dict[str, Any] = {"#meta": meta, "vars": (*_VARIABLES, *of_cuts, _ACTION, _PICKS)}
    if (start := loop_start(run)) is not None:
        head["loop"] = start
    # A line for each state: full indentation would make a long trace several times as large.
    members = [f'"{name}": {json_text(each, None)}' for name, each in head.items()]
    rows = ",\n    ".join(json_text(each, None) for each in states)
    return "{\n  " + ",\n  ".join([*members, f'"states": [\n    {rows}\n  ]']) + "\n}"


def _step_to(run: Run, index: int) -> dict[str, Any]:
    if index == 0:
        return {"index": 0}
    choice = run.schedule[index - 1]
    # The Rust crate `itf` takes only strings here, apart from the index.
    time = {} if choice.at is None else {"time_ns": str(choice.at)}
    about = {"kind": choice.kind.value, "node": choice.node, "source": choice.source}
    return {"index": index, "action": str(choice), **about, **time}


def _steps_taken(run: Run, quint: bool) -> Iterator[dict[str, Any]]:
    """Yield the name and the arguments of the step to each state, as Quint writes them.

    Each state has every argument of the run, as an option. An argument of the model hides `node`,
    `source` or `chosen`, if it has that name.
    """
    taken: list[tuple[str, dict[str, Any]]] = [("init", {})]
    for step in run.steps:
        about = {"node": step.node, "source": step.source, "chosen": list(step.chosen)}
        taken.append((step.name, {key: e for key, e in about.items() if e} | step.arguments))
    absent = {key: _variant("None", {"#tup": []}, quint) for _, picks in taken for key in picks}
    for name, picks in taken:
        some = {key: _variant("Some", value_of(frozen_form(e)), quint) for key, e in picks.items()}
        yield {_ACTION: name, _PICKS: absent | some if quint else _record_or_map(absent | some)}


def _state(world: World, budgets: Sequence[str]) -> dict[str, Any]:
    nodes, clients = [], []
    for slot, process in enumerate(world.tables.processes):
        state = world.tables.states[slot].values[world.state_number(slot)]
        if isinstance(state, ScriptState):
            answers = [value_of(each) for each in state.answers]
            clients.append([process.name, {"answers": answers, "waiting": state.waiting}])
        elif isinstance(process, NodeProcess) and not is_program(process.kind):
            texts = world.tables.state_text(slot, world.state_number(slot))
            nodes.append([process.name, _node(process.at(state), state, texts)])
    left, links = world.faults_left, [{"#tup": [*each]} for each in sorted(world.cut_links)]
    calls = world.possible_history.calls if world.history_number >= 0 else ()
    return {
        "nodes": {"#map": nodes},
        "programs": {"#map": list(_programs(world))},
        "clients": {"#map": clients},
        "in_flight": [
            {"source": source, "target": target, "message": _message(message)}
            for source, target, message, _ in world.waiting()
        ],
        "history": [
            {
                "client": call.client,
                "operation": value_of(freeze(call.operation)),
                "done": call.done,
                "result": value_of(freeze(call.result)),
            }
            for call in calls
        ],
        "faults_left": {"#map": [[name, value_of(int(left[name]))] for name in budgets]},
        "partition": world.partition or "",
        **({"cut_links": {"#set": links}} if world.tables.faults.cuts else {}),
    }


def _node(
    process: NodeProcess, state: NodeState, texts: Iterable[tuple[str, str]]
) -> dict[str, Any]:
    kind = process.kind
    fields = zip(kind.happysim_fields, state.fields, strict=True)
    known = {STATUS, "timers", *kind.happysim_fields}
    return {
        "status": state.status,
        "fields": _record(
            (name, each) for name, each in fields if name not in kind.happysim_hidden
        ),
        "timers": {"#set": [str(each) for each in state.timers]},
        "disk": {"#map": [[name.strip("()"), text] for name, text in texts if name not in known]},
    }


def _programs(world: World) -> Iterator[list[Any]]:
    for node in world.own_nodes():
        if not isinstance(node, ProgramNode):
            continue
        for name in node.happysim_members or [node.name]:
            program = world[name]
            try:
                result = value_of(freeze(program.result))
            except FreezeError:
                # Its repr may hold an address, which differs from run to run.
                result = _variant(type(program.result).__name__, {})
            state = {"up": program.is_up, "done": program.is_done, "tasks": list(program.tasks)}
            yield [name, {**state, "result": result}]


def _message(message: Frozen) -> Any:
    if answer := result_of(message):
        outcome = answer.text if answer.has_raised else value_of(freeze(answer.value))
        key = "error" if answer.has_raised else "result"
        return _variant("answer", {"call": value_of(answer.call), key: outcome})
    if not is_response(message):
        return value_of(message)
    number, result = response_parts(message)
    return _variant("answer", {"call": value_of(number), "result": value_of(result)})


def value_of(frozen: Frozen) -> Any:
    """Return `frozen`, a value in the hashable form that states store, as an ITF expression."""
    if type(frozen) is tuple:
        return _composite(frozen)
    if isinstance(frozen, str):
        return frozen
    if isinstance(frozen, int):
        return {"#bigint": str(frozen)}
    if isinstance(frozen, bytes):
        return _variant("bytes", frozen.hex())
    return _variant(type(frozen).__name__, {} if frozen is None else describe(frozen))


def _composite(frozen: tuple[Any, ...]) -> Any:
    kind, *parts = frozen
    if kind in (bool, Name):
        return parts[0]
    if kind in (deque, defaultdict):
        # The first part is the maximum length, or the default factory.
        kind, parts = list if kind is deque else dict, parts[1:]
    if kind is list:
        return [value_of(each) for each in parts]
    if kind in (tuple, set, frozenset):
        return {"#tup" if kind is tuple else "#set": [value_of(each) for each in parts]}
    if kind in (dict, OrderedDict, Counter):
        pairs = zip(parts[::2], parts[1::2], strict=True)
        return {"#map": [[value_of(key), value_of(item)] for key, item in pairs]}
    return _variant(kind.__name__, _contents(kind, parts))


def _contents(kind: type, parts: list[Any]) -> Any:
    """Return the payload of an ITF variant for an object of class `kind` that is stored as `parts`.

    It is a string or a record, because all readers accept those.
    """
    if kind is float:
        return repr(float.fromhex(parts[0]))
    if kind is bytearray:
        return parts[0].hex()
    if hasattr(kind, "__thaw__"):
        return {"state": value_of(parts[0])}
    if issubclass(kind, enum.Enum):
        return str(parts[0])
    names = field_names(kind) if dataclasses.is_dataclass(kind) else getattr(kind, "_fields", None)
    if names is None:
        return {"parts": [value_of(each) for each in parts]}
    record = _record(zip(names, parts, strict=True))
    return {"fields": record} if "#map" in record else record


def _record(fields: Iterable[tuple[str, Frozen]]) -> dict[str, Any]:
    return _record_or_map({name: value_of(each) for name, each in fields})


def _record_or_map(record: dict[str, Any]) -> dict[str, Any]:
    """Return `record`, or an ITF map if a reader would misread one of its names."""
    if any(name == "tag" or name.startswith("_") or not _is_name(name) for name in record):
        return {"#map": [list(pair) for pair in record.items()]}
    return record


def _is_name(text: str) -> bool:
    return text.isidentifier() and not keyword.iskeyword(text)


def _variant(tag: str, value: Any, quint: bool = False) -> dict[str, Any]:
    """Return an ITF variant. Unless for `quint`, it has a third key if itf-py needs that.

    itf-py makes a named tuple of the tag and of the keys of the value, such as `#bigint`. With a
    third key it reads a plain record, and readers that look up `tag` and `value` ignore that key.
    """
    if quint or all(map(_is_name, [tag, *(value if isinstance(value, dict) else ())])):
        return {"tag": tag, "value": value}
    return {"tag": tag, "value": value, "is_variant": True}
