"""Notes on nodes that act as clients, but do not say so. The user decides; nothing is guessed.

It reads the source, so the notes do not depend on the strategy or on its workers.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from types import FunctionType
from typing import Any

from happysim.content.codec import field_names
from happysim.model.client_role import Role, role_of
from happysim.model.handlers import users_name
from happysim.model.host_uses import calls_host, lines_outside_brackets, may_invoke_twice
from happysim.model.named_messages import methods_named, named_messages, named_on_line
from happysim.model.note import Note, NoteKind, assumption
from happysim.model.program_node import is_program
from happysim.model.waiting.requests import RemoteRequest
from happysim.sandbox.cpython import nested_code
from happysim.search.vacuity.sources import attributes_read_by, is_users
from happysim.search.vacuity.unchecked_calls import unchecked_calls
from happysim.spec.property import Property
from happysim.spec.property_marks import PARTS, READS_CALLS, ReadsCalls
from happysim.spec.report import Report
from happysim.spec.suite import is_of_suite
from happysim.step.process import NodeProcess
from happysim.worlds.tables.tables import Tables


def with_notes_on_clients(report: Report, properties: Sequence[Property], tables: Tables) -> Report:
    """Return `report` with the notes on the nodes of `tables` that qualify its `properties`."""
    if is_of_suite(report.scenario):
        return report
    nodes = _nodes_of(tables)
    checked = [prop for prop in properties if not prop.must_break]
    passing = [prop for prop in checked if not report[prop].broken]
    notes = []
    # A write that a history lacks can also break it.
    for prop in checked:
        read = calls_read_by(prop)
        if not read and _reads_history(prop, tables):
            read = [ReadsCalls({})]
        missed = [node for calls in read for node in _missed(calls, nodes, tables)]
        if prop in passing:
            notes += [note for calls in read for note in unchecked_calls(prop, calls, tables)]
            partly = (node for calls in read for node in nodes if _reads_unseen(node, calls))
            others = _by_class(node for node in partly if node not in missed)
            notes += [_warning_of_part(prop, "a read", *item) for item in others.items()]
            if read:
                hiding = _by_class(node for node in nodes if _hides_brackets(node.kind))
                notes += [_all_bracketed(prop, names) for names in hiding.values()]
            if any(calls.specification is not None for calls in read):
                asking = (node for node in nodes if node.kind not in others and node not in missed)
                for kind, names in _by_class(asking).items():
                    notes += _unrecorded_replies(prop, kind, names, nodes)
            servers = (node for calls in read for node in nodes if _serves_and_reads(node, calls))
            notes += [_own_reads(prop, *item) for item in _by_class(servers).items()]
        unanswered = prop.liveness.unanswered
        if prop in passing and unanswered is not None and not unanswered.may_give_up:
            missed += filter(_may_give_up_unseen, nodes)
            others = _by_class(filter(_times_out_outside_brackets, nodes))
            notes += [_warning_of_part(prop, "a timeout", *item) for item in others.items()]
        notes += [_warning(prop, kind, names) for kind, names in _by_class(missed).items()]
    is_timed = tables.declared.timing is not None
    if passing and (is_timed or (any(map(calls_read_by, passing)) and len(tables.clients) > 1)):
        hasty = (node for node in nodes if _calls_at_once(node.kind, is_timed))
        notes += [_haste(kind, names) for kind, names in _by_class(hasty).items()]
    return report.with_warnings(notes)


def may_miss_calls(calls: ReadsCalls, tables: Tables) -> bool:
    """Return whether a pass of the checker of `calls` gets a warning on calls that it misses."""
    nodes = _nodes_of(tables)
    return any(_missed(calls, nodes, tables)) or any(_reads_unseen(it, calls) for it in nodes)


def _nodes_of(tables: Tables) -> list[NodeProcess]:
    versions = (version for node in tables.nodes for version in (node, *node.upgrades))
    return [node for node in versions if not is_program(node.kind)]


def calls_read_by(prop: Property) -> list[ReadsCalls]:
    """Return what each checker of the history in `prop` takes."""
    marks = (READS_CALLS.of(part.function) for part in PARTS.of(prop.function) or (prop,))
    return [mark for mark in marks if mark is not None]


def _reads_history(prop: Property, tables: Tables) -> bool:
    """Return whether `prop` is the user's own property of the clients' history."""
    if not is_users(prop.function) or not tables.clients:
        return False
    is_field = any("history" in node.kind.happysim_fields for node in tables.nodes)
    return not is_field and "history" in attributes_read_by(prop.function)


def _by_class(nodes: Iterable[NodeProcess]) -> dict[type, str]:
    names: dict[type, list[str]] = {}
    for node in nodes:
        names.setdefault(node.kind, []).append(node.name)
    return {kind: ", ".join(dict.fromkeys(own)) for kind, own in names.items()}


def _declaration(kind: type, answer: bool) -> str:
    bases = ", ".join(base.__name__ for base in kind.__bases__)
    return f"`class {kind.__name__}({bases}, client={answer}):`"


def _warning(prop: Property, kind: type, names: str) -> Note:
    brief = f"the calls of {names} are not in the history"
    if calls_host(kind, "call", "call_all"):
        remedy = f"write {_declaration(kind, True)}, or client=False"
    else:
        record = "record each with host.invoke and host.complete"
        remedy = f"{record}, or write {_declaration(kind, False)}"
    text = f"{prop.name} may have missed a client: {brief}; {remedy} if it is part of the service"
    return Note(NoteKind.WARNING, text, brief, prop.name)


def _warning_of_part(prop: Property, missed: str, kind: type, names: str) -> Note:
    brief = f"some calls of {names} are not in the history"
    text = (
        f"{prop.name} may have missed {missed}: {brief}; put each between host.invoke and "
        f"host.complete, or write {_declaration(kind, False)} if the rest are part of the service"
    )
    return Note(NoteKind.WARNING, text, brief, prop.name)


def _all_bracketed(prop: Property, names: str) -> Note:
    brief = f"{names} reads only between host.invoke and host.complete"
    text = (
        f"{brief}, as {prop.name} checks no other call; to have that verified, put both "
        "in one method"
    )
    return assumption(text, brief, prop.name)


def _own_reads(prop: Property, kind: type, names: str) -> Note:
    brief = f"the reads that {names} begins are part of the service"
    if kind.happysim_routines is None:  # type: ignore[attr-defined]
        remedy = "record each with host.invoke and host.complete"
    else:
        remedy = f"write {_declaration(kind, True)}"
    text = f"{brief}, so {prop.name} does not check them; if they are a client's, {remedy}"
    return assumption(text, brief, prop.name)


def _unrecorded_replies(
    prop: Property, kind: Any, names: str, nodes: list[NodeProcess]
) -> Iterator[Note]:
    """Yield a note if the client `kind` gets data for a message that is in no operation."""
    if not role_of(kind).is_client or not _shows_brackets(kind):
        return
    handled = kind.happysim_handlers.messages
    sent = _sent_outside_brackets(kind, {"host.send", "host.broadcast"}).difference(handled)
    replies = (it for it in _caused_by(sent, nodes) if it in handled and field_names(it))
    if messages := " or ".join(sorted({reply.__name__ for reply in replies})):
        limit = f"a message {messages} to {names} is not checked"
        remedy = "if it answers a read, use host.invoke and host.complete"
        text = f"{limit}, because it is in no operation of the history; {remedy}"
        yield assumption(text, f"{limit} ({remedy})", prop.name)


def _haste(kind: type, names: str) -> Note:
    if kind.happysim_routines is None:  # type: ignore[attr-defined]
        remedy = "begin each in an @action"
    else:
        remedy = f"write {_declaration(kind, True)}"
    brief = f"the calls of {names} begin at once"
    return assumption(f"{brief}, with no pause before them; to try each moment, {remedy}", brief)


def _missed(calls: ReadsCalls, nodes: list[NodeProcess], tables: Tables) -> Iterator[NodeProcess]:
    """Yield the `nodes` that send the requests of a history unasked and unseen, and serve none."""
    unrecorded = [node for node in nodes if _is_unrecorded(node.kind)]
    if not unrecorded:
        return
    handled = {kind for node in nodes for kind in node.kind.happysim_handlers.messages}
    requests = handled & (sent_by_clients(tables) | _taken_by(calls, handled))
    for node in unrecorded:
        if not requests.isdisjoint(node.kind.happysim_handlers.messages):
            continue  # It replicates or forwards.
        is_suspect = not tables.clients and _only_calls(node.kind)
        if is_suspect or requests & _sent_unasked(node, _caused_by(requests, nodes)):
            yield node


def _caused_by(requests: set[type], nodes: list[NodeProcess]) -> set[type]:
    """Return `requests`, and all the messages that the `nodes` may send because of one."""
    kinds = dict.fromkeys(node.kind for node in nodes)
    caused = set(requests)
    pending = list(requests)
    while pending:
        message = pending.pop()
        for kind in kinds:
            sent = named_messages(_handlers_of(kind, [message]), kind)
            pending += sent - caused
            caused |= sent
    return caused


def _handlers_of(kind: Any, messages: Iterable[type]) -> list[FunctionType]:
    handlers = kind.happysim_handlers.messages
    return methods_named(kind, {users_name(handlers[it]) for it in messages if it in handlers})


def _reads_unseen(node: NodeProcess, calls: ReadsCalls) -> bool:
    """Return whether the client `node` sends a read of `calls` unasked, outside its brackets."""
    kind = node.kind
    role = role_of(kind)
    if not role.is_client or not _shows_brackets(kind):
        return False
    methods = {"host.send", "host.broadcast"}
    if role is Role.RECORDING:
        methods |= {"host.call", "host.call_all"}
    sent = _sent_outside_brackets(kind, methods).difference(kind.happysim_handlers.messages)
    return _has_read(sent, calls)


def _serves_and_reads(node: NodeProcess, calls: ReadsCalls) -> bool:
    """Return whether `node` does not say what it is, and sends unasked a read that it serves."""
    kind = node.kind
    if role_of(kind) is not Role.UNDECIDED or not _has_read(kind.happysim_handlers.messages, calls):
        return False
    methods = {"host.send", "host.broadcast", "host.call", "host.call_all"}
    return _has_read(_sent_outside_brackets(kind, methods), calls)


def _has_read(messages: Collection[type], calls: ReadsCalls) -> bool:
    from happysim.spec.remote_operations import is_read  # noqa: PLC0415 - few need it

    remote = {it.__name__ for it in messages if issubclass(it, RemoteRequest)}
    reads = ((name, it) for name, it in calls.operations.items() if is_read(it))
    return any(name in remote or operation in messages for name, operation in reads)


def _hides_brackets(kind: Any) -> bool:
    """Return whether `kind` records its calls itself, and its code does not show which ones."""
    is_calling = role_of(kind) is Role.RECORDING and calls_host(kind, "call", "call_all")
    return is_calling and not _shows_brackets(kind)


def _shows_brackets(kind: Any) -> bool:
    """Return whether `kind` has methods that wait, and its code shows what each bracket holds."""
    if kind.happysim_routines is None:
        return False
    from happysim.model.waiting.brackets import brackets_in_place  # noqa: PLC0415 - few need it

    return brackets_in_place(kind)


def _sent_outside_brackets(kind: Any, methods: set[str]) -> set[type]:
    """Return the messages that `kind` names on the lines that use one of the host's `methods`."""
    sent: set[type] = set()
    for names, messages in _unasked_lines(kind):
        if not methods.isdisjoint(names):
            sent |= messages
    return sent


def _unasked_lines(kind: Any) -> Iterator[tuple[set[str], set[type]]]:
    """Yield the names and messages of each line that `kind` runs unasked, outside its brackets.

    A line that names no message has those of the earlier lines that have put one in its variables.
    """
    # An overridden method runs only if another one names it.
    functions = [it for it in _unasked_handlers(kind) if not _is_overridden(it, kind)]
    for function in functions:
        variables = set(function.__code__.co_varnames[function.__code__.co_argcount :])
        stored: dict[str, set[type]] = {}
        for names in lines_outside_brackets(function):
            values = named_on_line(function, names, kind)
            called = [it for it in values if type(it) is FunctionType and it not in functions]
            is_direct = "super" in names or any(base.__name__ in names for base in kind.__mro__)
            functions += [it for it in called if is_direct or not _is_overridden(it, kind)]
            messages = named_messages(it for it in values if type(it) is not FunctionType)
            if not messages:
                messages = {it for name in names for it in stored.get(name, ())}
            elif not any(name.startswith("host.") for name in names):
                stored |= dict.fromkeys(names & variables, messages)
            yield names, messages


def _unasked_handlers(kind: Any) -> list[FunctionType]:
    handlers = kind.happysim_handlers
    return methods_named(kind, {"on_start", *handlers.actions, *handlers.timers.values()})


def _is_overridden(function: FunctionType, kind: type) -> bool:
    """Return whether `function` belongs only to a method that `kind` overrides."""
    name = function.__name__
    owner = next((base for base in kind.__mro__ if name in vars(base)), None)
    if owner is None:
        return False
    inherited = (it for base in owner.__mro__[1:] for it in methods_named(base, [name]))
    return function in inherited


def _is_unrecorded(kind: type) -> bool:
    """Return whether nodes of `kind` add nothing to the history, and have no `client=False`."""
    role = role_of(kind)
    if role is Role.DECLARED:
        return not calls_host(kind, "call", "call_all", "invoke")
    return role is Role.UNDECIDED


def sent_by_clients(tables: Tables) -> set[type]:
    """Return the requests and operations that the code and the arguments of the clients name."""
    found: set[type] = set()
    clients = tables.clients
    for process in tables.processes:
        if not isinstance(process, NodeProcess):
            found |= named_messages([process.script.function, process.script.arguments])
        elif process.name in clients:
            sent = named_messages([*methods_named(process.kind), process.made_with])
            found |= sent.difference(process.kind.happysim_handlers.messages)
    return found


def _taken_by(calls: ReadsCalls, handled: set[type]) -> set[type]:
    """Return the classes of the operations that a checker of `calls` takes."""
    remote = (kind for kind in handled if issubclass(kind, RemoteRequest))
    taken = {kind for kind in remote if kind.__name__ in calls.operations}
    taken.update(calls.operations.values())
    if calls.model is not None:
        taken |= named_messages(methods_named(calls.model, ["apply", "outcomes"]), calls.model)
    return taken


def _sent_unasked(node: NodeProcess, caused: set[type]) -> set[type]:
    """Return the messages that `node` may send, except if it gets one that clients have `caused`.

    It sends them from its start, its actions and its timers, or on a message that one of those
    has led to.
    """
    functions = _unasked_handlers(node.kind)
    if not any(map(is_users, functions)):
        return set()
    others = set(node.kind.happysim_handlers.messages) - caused
    functions += _handlers_of(node.kind, others)
    return named_messages([*functions, node.made_with], node.kind)


def _only_calls(kind: Any) -> bool:
    """Return whether the nodes of `kind` call others, and take no message but the answers."""
    return not kind.happysim_handlers.message_names and calls_host(kind, "call", "call_all")


def _may_give_up_unseen(node: NodeProcess) -> bool:
    """Return whether `node` looks like a client, and may time out outside the history."""
    if role_of(node.kind) is not Role.UNDECIDED or not _only_calls(node.kind):
        return False
    return any(map(has_timeout, methods_named(node.kind)))


def _times_out_outside_brackets(node: NodeProcess) -> bool:
    """Return whether `node` only calls and records some of it, and another call may time out."""
    kind = node.kind
    if role_of(kind) is not Role.RECORDING or not _only_calls(kind) or not _shows_brackets(kind):
        return False
    lines = (names for names, _ in _unasked_lines(kind) if "timeout=" in names)
    return any("host.call" in names or "host.call_all" in names for names in lines)


def has_timeout(function: Any) -> bool:
    """Return whether `function` passes a keyword `timeout`. Its code has a tuple of their names."""
    constants = [value for code in nested_code(function.__code__) for value in code.co_consts]
    return any(type(names) is tuple and "timeout" in names for names in constants)


def _calls_at_once(kind: Any, is_timed: bool) -> bool:
    """Return whether nodes of `kind` call from their start, and cannot pause before they do.

    Unless the world `is_timed`, that matters only for the order of the operations in a history.
    """
    role = role_of(kind)
    handlers = kind.happysim_handlers
    if handlers.actions:
        return (
            is_timed and role is Role.RECORDING and any(map(may_invoke_twice, methods_named(kind)))
        )
    if not any(map(is_users, methods_named(kind, ["on_start"]))):
        return False
    if kind.happysim_routines is None:
        is_punctual = (is_timed and role is Role.DECLARED) or not handlers.timers
        return role.is_client and is_punctual and calls_host(kind, "invoke")
    if calls_host(kind, "sleep") and not is_timed:
        return False
    return role is Role.RECORDING or (is_timed and role is Role.UNDECIDED and _only_calls(kind))
