"""Doubts on the requests that nodes were seen to send, and that the clients' history lacks.

Each process has a `SendLog`. A client's operation causes messages, which cause others: that is
the service at work, with its forwarding and its replication. Any other request is *unasked*. If
the history could hold it, only the user can say whether it should.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import is_dataclass
from types import FunctionType
from typing import Any

from happysim.content.codec import field_names
from happysim.content.reachability import reachable_from
from happysim.errors import ScenarioError
from happysim.model.client_role import Role, declaration, has_lanes, role_of
from happysim.model.host_uses import calls_host
from happysim.model.note import Note, doubt, unexplored
from happysim.model.program_node import is_program
from happysim.model.send_log import Place, SendLog, Sent
from happysim.model.waiting.requests import RemoteRequest
from happysim.sandbox.class_cache import cache_by_node_class
from happysim.sandbox.cpython import names_in
from happysim.spec.history_readers import HistoryReader
from happysim.spec.property_marks import GRANT_BRACKET, ReadsCalls
from happysim.spec.remote_operations import has_result, is_read
from happysim.step.process import NodeProcess, Process
from happysim.worlds.tables.tables import Tables

_BRACKET = "record each such call with host.invoke and host.complete"
# The names of the messages by which a server may give its lock to a client that has been waiting.
_HANDOVER = re.compile("grant|acquired|hand_?o|your_?turn", re.IGNORECASE)

# A process, and a `Sent.cause` of its sends.
_Cause = tuple[str, str]


@contextmanager
def logging_simulation(tables: Tables) -> Iterator[None]:
    """Log the sends of one simulated run of `tables`, and forget them afterwards.

    The doubts on that run then do not depend on the runs that its worker has made before.
    """
    sites = [process.site for process in _versions(tables)]
    logs = [site.send_log for site in sites]
    for site, log in zip(sites, logs, strict=True):
        site.send_log = SendLog(set(log.sent), set(log.started), is_simulated=True)
    try:
        yield
    finally:
        for site, log in zip(sites, logs, strict=True):
            site.send_log = log


def missed_calls(readers: Sequence[HistoryReader], tables: Tables) -> list[Note]:
    """Return the doubts of `readers` on what the processes of `tables` have sent so far."""
    traffic = _Traffic(tables)
    notes = []
    for reader in readers:
        for node in traffic.nodes:
            missed = list(_missed_timeouts(node)) if reader.rejects_timeouts else []
            for calls in reader.calls:
                missed += _missed_grants(node, calls, traffic, tables)
                missed += _missed_requests(node, calls, traffic)
                missed += _missed_replies(node, calls, traffic)
            notes += [_doubt(reader.name, node.kind, sent) for sent in missed]
        for calls in reader.calls:
            notes += _doubts_on_posts(reader.name, calls, tables, traffic)
            notes += _doubts_on_handovers(reader.name, calls, traffic)
    return sorted(notes, key=lambda note: (note.text, note.answer))


def _versions(tables: Tables) -> list[Process]:
    upgrades = [version for node in tables.nodes for version in node.upgrades]
    return [*tables.processes, *upgrades]


class _Traffic:
    """What the processes of `tables` have sent.

    Attributes:
        nodes: The nodes that may have a doubt, with their upgrades.
        requests: The classes of the messages that clients have sent in their operations.
        operations: Those of them that were operations by themselves.
    """

    def __init__(self, tables: Tables) -> None:
        self.has_clients = bool(tables.clients)
        self.requests: set[type] = set()
        self.operations: set[type] = set()
        self.nodes: list[NodeProcess] = []
        self._effects: dict[_Cause, set[_Cause]] = {}
        self._sent: dict[_Cause, list[Sent]] = {}
        beginnings = []
        for process in _versions(tables):
            self._add_effects(process)
            if isinstance(process, NodeProcess) and not is_program(process.kind):
                self.nodes.append(process)
            for sent in _in_operations(process):
                beginnings.append((sent.to, process.name))
                if sent.place is Place.OPERATION:
                    self.operations.add(sent.message)
                # A replica that records its operations also talks to its peers.
                if sent.message not in process.site.messages:
                    self.requests.add(sent.message)
        self._asked = reachable_from(beginnings, self._effects)

    def _add_effects(self, process: Process) -> None:
        name = process.name
        log = process.site.send_log
        for sent in log.sent:
            self._effects.setdefault((name, sent.cause), set()).add((sent.to, name))
            self._sent.setdefault((name, sent.cause), []).append(sent)
        for cause, started in log.started:
            self._effects.setdefault((name, cause), set()).add((name, started))

    def unasked(self, node: NodeProcess) -> list[Sent]:
        """Return what `node` has sent outside its operations, and not for another client's."""
        outside = node.site.send_log.sent.difference(_in_operations(node))
        return [sent for sent in outside if (node.name, sent.cause) not in self._asked]

    def replies(self, node: NodeProcess, to: str) -> set[type]:
        """Return the classes of the messages that have come back to `node` from sends `to` one."""
        causes = reachable_from([(to, node.name)], self._effects)
        caused = (sent for cause in causes for sent in self._sent.get(cause, ()))
        return {sent.message for sent in caused if sent.to == node.name and not sent.is_call}


def _in_operations(process: Process) -> list[Sent]:
    """Return what `process` has sent in its operations."""
    log = process.site.send_log
    kind = getattr(process, "kind", None)
    if kind is not None and not has_lanes(kind) and _has_operations(kind):
        return list(log.sent)  # Plain handlers do not know which operation is open.
    return [sent for sent in log.sent if sent.place is not Place.NONE]


@cache_by_node_class
def _has_operations(kind: Any) -> bool:
    """Return whether the nodes of `kind` can add to the history."""
    if role_of(kind) is Role.DECLARED and calls_host(kind, "call", "call_all"):
        return True
    return calls_host(kind, "invoke")


def _only_calls(node: NodeProcess) -> bool:
    """Return whether `node` takes no message but the answers to its calls."""
    return not node.kind.happysim_handlers.message_names


def _missed_requests(node: NodeProcess, calls: ReadsCalls, traffic: _Traffic) -> Iterator[Sent]:
    """Yield each unasked request of `node` that the checker of `calls` could take."""
    kind = node.kind
    role = role_of(kind)
    if role is Role.SERVER:
        return

    def is_request(message: type) -> bool:
        return message in traffic.requests or _is_taken(message, calls)

    is_server = any(map(is_request, node.site.messages))
    is_first_client = not traffic.has_clients and _only_calls(node)
    for sent in traffic.unasked(node):
        operation = _operation_of(sent.message, calls)
        if is_server and sent.cause in node.site.receivers:
            continue  # A peer has asked for it.
        if operation is not None and is_read(operation):
            is_missed = True
        elif is_server and role is Role.DECLARED and sent.is_call:
            # It would be an operation, but for an earlier bracket. A write may replicate.
            is_missed = has_result(operation) if operation else sent.message in traffic.operations
        elif is_server:
            is_missed = False  # It replicates.
        elif _has_operations(kind):
            is_missed = _is_operation(sent.message, calls, traffic)
        else:
            is_missed = is_request(sent.message) or (is_first_client and sent.is_call)
        if is_missed:
            yield sent


def _missed_grants(
    node: NodeProcess, calls: ReadsCalls, traffic: _Traffic, tables: Tables
) -> Iterator[Sent]:
    """Raise `ScenarioError` if `node` asks for a lock outside the history.

    Yield the requests that may also be harmless, such as those of a node that serves them too.
    """
    kind = node.kind
    role = role_of(kind)
    requests = [sent for sent in node.site.send_log.sent if issubclass(sent.message, calls.grants)]
    if not requests or role is Role.SERVER:
        return
    recorded = _in_operations(node)
    for sent in sorted(requests, key=lambda sent: sent.message.__name__):
        request = f"fencing_monotonic: {kind.__name__} sends `{sent.message.__name__}`"
        if sent.message in node.site.messages:
            if sent.cause not in node.site.receivers and sent in traffic.unasked(node):
                yield sent
        elif not role.is_client:
            fix = f"write {declaration(kind, True)}"
            if not sent.is_call:
                fix = GRANT_BRACKET
            raise ScenarioError(
                f"{request} outside the history; {fix}; or, if it only passes the request on, "
                f"write {declaration(kind, False)}"
            )
        elif sent not in recorded and any(other.message is sent.message for other in recorded):
            yield sent  # It may repeat the request of an open operation.
        elif sent not in recorded or _is_in_other_bracket(sent, node, calls, tables):
            raise ScenarioError(f"{request}, but not as an operation of its own; {GRANT_BRACKET}")


def _is_in_other_bracket(sent: Sent, node: NodeProcess, calls: ReadsCalls, tables: Tables) -> bool:
    """Return whether `node` has `sent` a request inside a bracket whose operation is no grant."""
    if sent.place is Place.OPERATION:
        return False
    lane = re.compile(rf"{re.escape(node.name)}(/\d+)?(~\d+)?")
    own = [call.operation for call in tables.histories.calls() if lane.fullmatch(call.client)]
    return bool(own) and not any(isinstance(operation, calls.grants) for operation in own)


def _doubts_on_handovers(name: str, calls: ReadsCalls, traffic: _Traffic) -> Iterator[Note]:
    """Yield a doubt of the property `name` on each grant that is sent apart from any answer."""
    clients = {node.name for node in traffic.nodes if role_of(node.kind) is Role.DECLARED}
    for server in traffic.nodes:
        # If clients record a grant by hand, they may complete it at such a message.
        requests = traffic.operations.intersection(server.site.messages)
        if not any(issubclass(request, calls.grants) for request in requests):
            continue
        for sent in server.site.send_log.sent:
            if sent.to not in clients or sent.message in server.site.messages:
                continue
            message = sent.message.__name__
            if (
                _HANDOVER.search(message)
                and is_dataclass(sent.message)
                and field_names(sent.message)
            ):
                brief = f"{server.kind.__name__} sends `{message}` outside the history"
                note = unexplored(f"{brief}, so {name} does not check it", brief, name)
                yield doubt(note, GRANT_BRACKET, waiver=f"unrecorded:{message}")


def _doubts_on_posts(
    name: str, calls: ReadsCalls, tables: Tables, traffic: _Traffic
) -> Iterator[Note]:
    """Yield a doubt of the property `name` on each request for `calls` that a script has posted."""
    for script in tables.clients.named(Role.SCRIPT):
        for sent in tables.processes[tables.slot_of[script]].site.send_log.sent:
            if sent.place is Place.NONE and _is_operation(sent.message, calls, traffic):
                request = sent.message.__name__
                brief = f"{script} posts `{request}` outside the history"
                note = unexplored(f"{brief}, so {name} does not check it", brief, name)
                yield doubt(note, "use `call`", waiver=f"unrecorded:{request}")


def _is_operation(message: type, calls: ReadsCalls, traffic: _Traffic) -> bool:
    """Return whether a request of the class `message` is an operation by itself."""
    return _is_taken(message, calls) or message in traffic.operations


def _operation_of(message: type, calls: ReadsCalls) -> type | None:
    """Return the built-in operation of `calls` that `message` stands for, if any."""
    if issubclass(message, RemoteRequest):
        return calls.operations.get(message.__name__)
    return message if message in calls.operations.values() else None


def _is_taken(message: type, calls: ReadsCalls) -> bool:
    """Return whether `message` is an operation of `calls`, or the user's specification names it."""
    if calls.operations or calls.model is None:
        return _operation_of(message, calls) is not None
    methods = (getattr(calls.model, name, None) for name in ("apply", "outcomes"))
    codes = (method.__code__ for method in methods if isinstance(method, FunctionType))
    return any(message.__name__ in (*names_in(code), *code.co_freevars) for code in codes)


def _missed_timeouts(node: NodeProcess) -> Iterator[Sent]:
    """Yield each call with a timeout that `node` makes outside the history."""
    if role_of(node.kind) is Role.SERVER or not _only_calls(node):
        return
    for sent in node.site.send_log.sent:
        if sent.has_timeout and sent.place is Place.NONE:
            yield sent


def _missed_replies(node: NodeProcess, calls: ReadsCalls, traffic: _Traffic) -> Iterator[Sent]:
    """Yield each message of the client `node` that is in no operation, and brings it data."""
    if calls.specification is None or not role_of(node.kind).is_client:
        return
    if any(message in traffic.requests for message in node.site.messages):
        return  # It is also a replica.
    # The replies of these may belong to an operation.
    asked = {sent.to for sent in _in_operations(node) if not sent.is_call}
    for sent in traffic.unasked(node):
        if sent.is_call or sent.to in asked or sent.message in node.site.messages:
            continue
        if any(map(field_names, traffic.replies(node, sent.to))):
            yield sent


def _doubt(name: str, kind: type, sent: Sent) -> Note:
    """Return the doubt of the property `name` on a request that a node of `kind` has `sent`."""
    request = sent.message.__name__
    brief = f"{kind.__name__} sends `{request}` outside the history"
    note = unexplored(f"{brief}, so {name} does not check it", brief, name)
    role = role_of(kind)
    if role is Role.DECLARED and sent.is_call:
        answer = "it counts as part of an earlier host.invoke, so give it one of its own"
        return doubt(note, answer, waiver=f"unrecorded:{request}")
    if role.is_client:
        return doubt(note, _BRACKET, waiver=f"unrecorded:{request}")
    client = f"write {declaration(kind, True)}" if sent.is_call else _BRACKET
    service = f"if it is part of the service, write {declaration(kind, False)}"
    return doubt(note, f"if it is a client, {client}; {service}")
