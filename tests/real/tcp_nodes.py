"""Nodes that record their events on `tcp()`, and a way to run one in a process of its own."""

import asyncio
import json
import subprocess
import sys
from contextlib import ExitStack, contextmanager
from pathlib import Path
from zlib import crc32

from benchmarks.quality.sockets.recorded_events import Command, Data, Event, carry_out
from benchmarks.quality.sockets.socket_end import new_socket
from happysim import Node, World, durable, message, on, spawn
from happysim.model.tcp.notices import PeerClosed
from happysim.networks import Disconnected, tcp


@message
class Do:
    commands: tuple = ()


class Recorder(Node):
    """Does what a client asks for. With a `seed`, it also reacts to its first events at random."""

    seed: int | None = None
    at_start: tuple = ()
    log: tuple = durable(())

    def on_start(self, host):
        if self.log:
            self.log += (Event(self.name, "crash"), Event(self.name, "restart"))
        self.record(host, Event(self.name, "act"), self.at_start)

    @on(Do)
    def do(self, host, sender, do):
        self.record(host, Event(self.name, "act"), do.commands)
        host.reply(None)

    @on(Data)
    def take(self, host, sender, data):
        self.record(host, Event(self.name, "data", sender, data.label, host.connection))

    @on(Disconnected)
    def lose(self, host, sender, notice):
        if sender in host.peers:
            kind = "closed" if isinstance(notice, PeerClosed) else "lost"
            self.record(host, Event(self.name, kind, sender, "", host.connection))

    def record(self, host, event, commands=()):
        done = []
        for command in commands or self.reactions(host, event):
            carry_out(host, command)
            done.append(command._replace(current=host.connection_to(command.peer)))
        self.log += (event._replace(commands=tuple(done)),)

    def reactions(self, host, event):
        if self.seed is None or len(self.log) > 8:
            return
        verbs = ["send", "send", "close", "reply" if event.kind == "data" else "send", "", "", ""]
        for index in range(2):
            label = f"{len(self.log)}.{index}"
            draw, verb = divmod(crc32(f"{self.seed} {self.name} {label}".encode()), len(verbs))
            if verbs[verb]:
                yield Command(verbs[verb], host.peers[draw % len(host.peers)], label)


def recorders(names="ab", seed=None, **at_start):
    return World.of(
        *(Recorder(name, seed, at_start.get(name, ())) for name in names), network=tcp()
    )


@contextmanager
def reserved_addresses(names):
    """Yield an address for each name, which no other program gets while its node is down."""
    with ExitStack() as stack:
        holders = {name: stack.enter_context(new_socket()) for name in names}
        for holder in holders.values():
            holder.bind(("127.0.0.1", 0))
        yield {name: holder.getsockname() for name, holder in holders.items()}


@contextmanager
def killed_afterwards(name, seed, folder, addresses):
    """Run the recorder `name` in a child process, which gets SIGKILL at the end of the block."""
    code = "from tests.real.tcp_nodes import serve; serve()"
    arguments = json.dumps([name, seed, str(folder), addresses])
    root = Path(__file__).parents[2]
    with subprocess.Popen([sys.executable, "-c", code, arguments], cwd=root) as child:
        try:
            yield
        finally:
            child.kill()


def serve():
    async def run(name, seed, folder, addresses):
        world = recorders(addresses, seed)
        async with spawn(world, folder=folder, addresses=addresses, only=name) as nodes:
            await nodes.serve_forever()

    asyncio.run(run(*json.loads(sys.argv[1])))
