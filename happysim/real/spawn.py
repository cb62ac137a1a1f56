"""`spawn`: validates its arguments, and decides which nodes run at which addresses."""

from __future__ import annotations

import os
import ssl
from collections.abc import Iterable, Mapping
from itertools import chain
from pathlib import Path
from typing import Any, Literal
from urllib.parse import quote

from happysim.content.snapshots.snapshot import classes_in
from happysim.model.host import seconds_pair
from happysim.model.node import Node
from happysim.model.program_node import is_program
from happysim.real.access import check_connecting, check_listening, check_loopback
from happysim.real.connections import Wiring
from happysim.real.encoding import Encoding
from happysim.real.errors import SpawnError
from happysim.real.real_node import reads_numbers
from happysim.real.spawned import Spawned
from happysim.step.process import NodeProcess
from happysim.worlds.assembly import tables_of
from happysim.worlds.world import World

Address = str | tuple[str, int]


def spawn(  # noqa: PLR0913
    *nodes: Node | World,
    folder: str | os.PathLike[str] | None = None,
    addresses: Mapping[str, Address] | None = None,
    only: str | Iterable[str] | None = None,
    tls: tuple[ssl.SSLContext, ssl.SSLContext] | Literal[False] | None = None,
    anyone_may_connect: bool = False,
    classes: Iterable[type] = (),
    action_seconds: float = 1.0,
    history: bool = False,
    renamed: Mapping[str, str | None] | None = None,
) -> Spawned:
    """Run nodes on real TCP sockets, clocks and disks.

    Use the result as an async context manager::

        async with spawn(*servers, folder="data") as nodes:
            answer = await nodes.call("n1", Get("key"))

    A node runs one handler at a time. The handler's changes to durable fields are synced to disk
    atomically before its messages are sent. `host.sync()` writes at once and sends nothing, so a
    process that is killed in a handler keeps what it synced and may lose any of its messages. A
    search covers that with `Faults(crashes=..., partial_sends=...)`.

    Messages from one sender arrive in order and at most once. They can be lost if a connection
    breaks, or if more than 10,000 are waiting for an unreachable node. A message is at most 64 MiB
    of JSON. Reading one never imports a module. An invalid one closes its connection with a warning
    to the logger `happysim`, which also logs unreachable nodes at level INFO.

    In a world on `tcp()`, each such loss ends a connection: `@on(Disconnected)` runs, and the
    host's methods for connections work as in a search. All processes must then be given that world.

    `host.now` is the monotonic clock, and `host.wall_seconds` the time of day. `host.choose` and
    adopted objects use the operating system's randomness. All nodes of one call share a thread,
    which blocks while it waits for the disk.

    Args:
        *nodes: The nodes, or one `World`, whose faults, links and scripts are ignored.
        folder: The directory for durable fields, required if a node has any. Each node keeps
            `NAME.sqlite`, `NAME.commit` and, while it runs or after a crash, `NAME.sqlite-wal`.
            With `only`, a node that reads the numbers of `tcp()` connections needs it too.
        addresses: `"host:port"` or `(host, port)` by node name. A node without an entry listens on
            a free port of 127.0.0.1. With `only`, every node needs an entry.
        only: The name or names of the nodes to run in this process; by default all. With `[]` the
            process is only a client.
        tls: Two `ssl.SSLContext` objects, for listening and for connecting. Each must verify the
            other side's certificate. By default there is no TLS, and each host in `addresses` must
            be `localhost` or a loopback address. False allows any host without TLS: anyone who can
            reach a node's port can then send it any message under any name.
        anyone_may_connect: Accept contexts in `tls` that do not verify the other side. A stranger
            can then send messages, or pose as a node.
        classes: The classes, besides built-in ones, whose instances may occur in foreign messages
            and in durable adopted objects.
        action_seconds: The longest delay between an action's guard becoming true and its run.
        history: Whether to record the calls of this process's clients in `Spawned.history`.
        renamed: Conversions of stored fields, as `{"Class.old_name": "new_name"}`, for dataclasses,
            named tuples and node classes. A new name of None drops the stored values. The files
            are converted when the node starts, once. Fields cannot swap names in one start.
            `{"class:Old": "New"}` lets a node class take over the files of another, which a
            subclass may always do, and `{"node:old": "new"}` does so for a renamed node.

    Raises:
        SpawnError: An argument is invalid. Entering the block raises it if an address is taken, or
            if a node's files are in use, damaged, not writable, another node's, or hold fields that
            its classes no longer have.
    """
    processes = _processes(nodes)
    here = list(processes) if only is None else [only] if isinstance(only, str) else list(only)
    given = dict(addresses or {})
    for name in (*here, *given):
        if name not in processes:
            raise SpawnError(
                f"spawn: no node is named {name!r}; choose from {', '.join(processes)}"
            )
    where = {name: _address(name, given.get(name, "127.0.0.1:0")) for name in processes}
    for name, (_, port) in where.items():
        if not port and set(here) != set(processes):
            raise SpawnError(
                f"spawn: if nodes run in several processes, {name} needs a known port; write "
                f'addresses={{"{name}": "host:port", ...}}'
            )
    if not isinstance(anyone_may_connect, bool):
        raise SpawnError(f"spawn: anyone_may_connect={anyone_may_connect!r}; write True or False")
    if tls is None:
        check_loopback(where)
    elif tls is not False:
        _check_contexts(tls, listens=bool(here), must_verify=not anyone_may_connect)
    messages = [kind for one in processes.values() for kind in one.kind.happysim_handlers.receives]
    adopted = [kind for one in processes.values() for kind in _durable_classes(one)]
    raises = [errors for one in processes.values() for errors in one.kind.happysim_raises.values()]
    encoding = Encoding(messages, [*adopted, *classes], _checked(renamed or {}), chain(*raises))
    is_tcp = isinstance(nodes[0], World) and nodes[0].tables.network.has_connections
    wiring = Wiring(where, encoding, tls or (None, None), is_tcp)
    files = {name: _file(processes[name], folder, is_tcp) for name in here}
    for name in here:
        if folder is None and reads_numbers(processes[name]) and set(here) != set(processes):
            raise SpawnError(
                f"spawn: {name} reads the numbers of connections, which must still rise after its "
                'process restarts; say where they are kept: spawn(..., folder="data")'
            )
    _, seconds = seconds_pair(action_seconds, "spawn, action_seconds")
    return Spawned(processes, files, wiring, seconds, history)


def _processes(given: tuple[Any, ...]) -> dict[str, NodeProcess]:
    if len(given) == 1 and isinstance(given[0], World):
        listed = given[0].tables.processes
    elif given and all(isinstance(each, Node) for each in given):
        listed = tables_of(given, None, None, ()).processes
    else:
        raise SpawnError(
            "spawn takes nodes, or one world: spawn(*nodes), spawn(scenario()); run a client "
            "script afterwards with `await nodes.run(script)`"
        )
    found = {str(each.name): each for each in listed if isinstance(each, NodeProcess)}
    for name, each in found.items():
        if is_program(each.kind):
            raise SpawnError(f"spawn: {name} is an asyncio program; run it with asyncio.run")
    return found


def _checked(renamed: Any) -> Mapping[str, str | None]:
    if not isinstance(renamed, Mapping) or not all(
        isinstance(old, str)
        and (old.count(".") == 1 or old.startswith(("node:", "class:")))
        and isinstance(new, str | None)
        for old, new in renamed.items()
    ):
        raise SpawnError(f'spawn: renamed={renamed!r}; write {{"Class.old_field": "new_field"}}')
    for start in renamed:
        owner, at = start.partition(".")[0], start
        for steps in range(len(renamed)):
            at = f"{owner}.{renamed.get(at)}"
            if steps and at == start and renamed[start] != start.partition(".")[2]:
                raise SpawnError(
                    f"spawn: renamed= moves {start} in a circle, so old values could not be told "
                    "from converted ones; start once with a temporary name for one of the fields"
                )
    return renamed


def _check_contexts(tls: Any, *, listens: bool, must_verify: bool) -> None:
    kinds = [isinstance(each, ssl.SSLContext) for each in tls] if type(tls) is tuple else []
    remedy = "write tls=(SSLContext for listening, SSLContext for connecting)"
    if kinds != [True, True]:
        raise SpawnError(f"spawn: {remedy}")
    listening, connecting = tls
    if connecting.protocol == ssl.PROTOCOL_TLS_SERVER:
        if listening.protocol == ssl.PROTOCOL_TLS_CLIENT:
            raise SpawnError(f"spawn: the contexts of tls= are swapped; {remedy}")
        raise SpawnError(f"spawn: the second context of tls= is a server's; {remedy}")
    if must_verify and listens:
        check_listening(listening)
    if must_verify:
        check_connecting(connecting)


def _durable_classes(process: NodeProcess) -> tuple[type, ...]:
    fields = zip(process.made_with, process.kind.happysim_durable, strict=True)
    return classes_in(tuple(value for value, is_durable in fields if is_durable))


def _address(name: str, given: Any) -> tuple[str, int]:
    match given.rsplit(":", 1) if isinstance(given, str) else given:
        case [str(host), port] if host and str(port).isdecimal() and int(port) < 1 << 16:
            return host.strip("[]"), int(port)
    raise SpawnError(f'spawn: the address of {name} is {given!r}; write "host:port"')


def _file(process: NodeProcess, folder: str | os.PathLike[str] | None, is_tcp: bool) -> Path | None:
    path = None if folder is None else Path(folder, f"{quote(process.name, safe='')}.sqlite")
    if not process.disk.names:
        # A file from when the class had durable fields is not ignored silently.
        return path if path is not None and (is_tcp or path.exists()) else None
    if path is None:
        raise SpawnError(
            f"spawn: {process.name} has durable fields ({', '.join(process.disk.names)}); say "
            'where they are kept: spawn(..., folder="data")'
        )
    return path
