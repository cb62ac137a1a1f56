"""The replies to `CLIENT` and `INFO`, which are made from the connections of the programs.

The private server knows other connections: ours, and a pool that stands in for idle clients.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from zlib import crc32

from happysim.programs.packets import End, Peers
from happysim.programs.server_engine import Handshake
from happysim.programs.servers.redis import commands, resp
from happysim.programs.servers.redis.resp import Command, Frame
from happysim.programs.servers.redis.session import Session

# The fields of one line of `CLIENT LIST`.
Client = dict[bytes, bytes]

_STABLE_INFO = re.compile(
    rb"#|$|(redis_version|valkey_version|server_name|redis_mode|server_mode|arch_bits|role|loading"
    rb"|connected_slaves|cluster_enabled|maxmemory|maxmemory_policy|maxclients|blocked_clients"
    rb"|pubsub_channels|pubsub_patterns):|db\d+:"
)
# Which of these lines exist depends on earlier runs.
_HISTORY = (b"errorstat_", b"cmdstat_", b"latency_percentiles_")
_TEXTS: Client = dict.fromkeys((b"name", b"lib-name", b"lib-ver", b"capa"), b"")
_TEXTS |= {b"laddr": b"127.0.0.1:6379", b"cmd": b"NULL", b"user": b"default", b"events": b"r"}
_TEXTS |= {b"flags": b"N", b"multi": b"-1", b"redir": b"-1", b"resp": b"2"}
_FIRST_PORT, _PORTS = 32768, 28232


class Clients:
    """The open connections of all programs, as `CLIENT LIST` and `INFO` should show them.

    A new connection may reuse the `End` of a closed one. `retired` counts, for each `End`, the
    closed connections that had asked for their `CLIENT ID`.
    """

    def __init__(
        self, peers: Peers, sessions: Mapping[End, Session], retired: Mapping[End, int]
    ) -> None:
        handshakes = dict(peers) | {end: each.handshake for end, each in sessions.items()}
        self._all = {
            end: _client_of(_id_of(end, retired.get(end, 0)), handshake, sessions.get(end))
            for end, handshake in sorted(handshakes.items())
        }

    def answer(self, end: End, command: Command, reply: Frame, template: bytes) -> Frame:
        """Return the reply to a `CLIENT` or `INFO` `command`, in place of the server's `reply`.

        `end` is the asking connection. `template` is a real line of `CLIENT LIST`, whose fields are
        copied.
        """
        name, own = commands.name_of(command), self._all[end]
        own[b"cmd"] = name.lower()
        if name == b"CLIENT|ID":
            return Frame(b":", own[b"id"])
        if name == b"INFO":
            return _info(reply, len(self._all))
        shown = [own] if name == b"CLIENT|INFO" else [*self._all.values()]
        return _listed(command, reply, template, shown)


def _id_of(end: End, closed: int) -> int:
    """Return a repeatable `CLIENT ID` for the connection `end`.

    `closed` counts the earlier connections with the same `end` that had asked for their ID.
    """
    owner = crc32(f"{end.client} {end.port}".encode()) % 10**6
    return (owner * 1000 + closed) * 1000 + end.number + 1


def _client_of(number: int, handshake: Handshake, session: Session | None) -> Client:
    """Return the `CLIENT LIST` fields of the connection with the ID `number`.

    `session` is None if the server holds no state for it beyond its `handshake`.
    """
    made = {b"id": b"%d" % number, b"addr": b"127.0.0.1:%d" % (_FIRST_PORT + number % _PORTS)}
    settings = [resp.commands_of(each)[0] for each in handshake]
    for command in (*settings, *(session.changes.values() if session else ())):
        made |= _set_by(commands.without_password(command))
    if session is not None:
        kinds = [kind for kind, _ in session.channels]
        made |= {b"sub": b"%d" % kinds.count(b"SUBSCRIBE")}
        made |= {b"psub": b"%d" % kinds.count(b"PSUBSCRIBE")}
        is_open = session.queued is not None
        flags = {b"P": kinds, b"x": is_open, b"b": session.blocked}
        made[b"flags"] = b"".join(flag for flag, is_set in flags.items() if is_set) or b"N"
        made[b"multi"] = b"%d" % (len(session.queued or ()) if is_open else -1)
    return made


def _set_by(command: Command) -> Client:
    match (commands.name_of(command), *command[1:]):
        case (b"SELECT", db):
            return {b"db": db}
        case (b"CLIENT|SETNAME", _, name):
            return {b"name": name}
        case (b"CLIENT|SETINFO", _, field, value):
            return {field.lower(): value}
        case (b"HELLO", version, *rest):
            return {b"resp": version} | ({b"name": rest[-1]} if rest else {})
        case (b"RESET",):
            return {b"db": b"0", b"resp": b"2"}
    return {}


def _listed(command: Command, reply: Frame, template: bytes, clients: Sequence[Client]) -> Frame:
    """Answer `CLIENT LIST` or `CLIENT INFO`."""
    words = [each.lower() for each in command[2:]]
    if words[:1] == [b"id"]:
        clients = [each for each in clients if each[b"id"] in words]
    elif words[:1] == [b"type"]:
        clients = [each for each in clients if _type_of(each) == words[1]]
    names = [each.partition(b"=")[0] for each in template.split()]
    lines = (
        b" ".join(b"%b=%b" % (name, each.get(name, _TEXTS.get(name, b"0"))) for name in names)
        for each in clients
    )
    return _like(reply, b"".join(each + b"\n" for each in lines))


def _type_of(client: Mapping[bytes, bytes]) -> bytes:
    return b"pubsub" if b"P" in client.get(b"flags", b"") else b"normal"


def _info(reply: Frame, connected: int) -> Frame:
    """Return the `INFO` `reply` with `connected` clients, and 0 for the process's statistics."""
    known = {b"connected_clients": connected, b"tcp_port": 6379, b"hz": 10, b"configured_hz": 10}
    lines = []
    for line in reply.value[len(_like(reply, b"").value) :].split(b"\r\n"):
        name = line.partition(b":")[0]
        if _STABLE_INFO.match(line):
            lines.append(re.sub(rb"avg_ttl=\d+", b"avg_ttl=0", line))
        elif not name.startswith(_HISTORY):
            lines.append(b"%b:%d" % (name, known.get(name, 0)))
    return _like(reply, b"\r\n".join(lines))


def _like(reply: Frame, text: bytes) -> Frame:
    """Return `text` in the type of `reply`. A verbatim string of RESP3 begins with its format."""
    return Frame(reply.kind, reply.value[:4] + text if reply.kind == b"=" else text)
