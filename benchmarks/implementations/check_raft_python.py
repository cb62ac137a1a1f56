"""The Raft of raft-python. Its main loop runs until it would wait for a second datagram."""

from contextlib import suppress
from logging import NullHandler, disable
from unittest.mock import patch

from raft import log, node

from happysim import suites
from happysim.sans_io import connect

disable()  # It logs several lines for each datagram.


class Idle(BaseException):
    pass


class Log(log.Log):
    def __init__(self, filename):
        self.entries = []

    def save(self):
        """Do nothing, because `durable` names the entries."""


class Raft(node.Node):
    load = save = Log.save

    def __init__(self, name, peers, send):
        meta = {"group_id": "", "id": name, "addr": name}
        with (
            patch("os.makedirs"),
            patch("logging.FileHandler", lambda *_: NullHandler()),
            patch("raft.node.logger.addHandler"),
            patch("raft.rpc.Endpoint", lambda *_, timeout: self),
            patch("raft.node.Log", Log),
        ):
            super().__init__(meta | {"peers": {peer: peer for peer in peers}})
        self.send = lambda data, to: to in peers and send(to, data)

    def recv(self):
        if not self.inbox:
            raise Idle
        return self.inbox.pop(), ("client", 0)

    def step(self, data=None):
        self.inbox = [data]
        with suppress(Idle):
            self.run()


Server = connect(
    Raft,
    receive=lambda it, data: it.step(data),
    tick="step",
    seconds=5,
    durable=["current_term", "voted_for", "log.entries"],
)
suite = suites.replicated_log(
    Server,
    submit=lambda it, line: it.step({"type": "client_append_entries", "line": line}),
    committed=lambda node: [e["line"] for e in node.impl.log.entries[: node.impl.last_applied]],
    term="impl.current_term",
    leads=lambda node: node.impl.role == "leader",
    timeout=15,
)
