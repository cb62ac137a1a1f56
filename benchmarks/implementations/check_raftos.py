"""The Raft of raftos, with its files in memory, and without its event loop."""

import asyncio
from contextlib import suppress
from types import SimpleNamespace

from raftos import state, storage

from happysim import suites
from happysim.sans_io import Timeout, connect


class Storage(dict):
    term, voted_for = storage.FileStorage.term, storage.FileStorage.voted_for
    exists = dict.__contains__


class Log(storage.Log):
    def __init__(self, entries):
        self.cache, self.commit_index, self.last_applied = entries, 0, 0

    def write(self, term, command):
        self.cache.append({"term": term, "command": command})

    def erase_from(self, index):
        del self.cache[index - 1 :]


class Timer:
    def __init__(self, interval, callback):
        self.fire, self.start, self.stop, self.reset = callback, tuple, tuple, tuple


def run(coroutine, loop):
    with suppress(StopIteration):
        coroutine.send(None)


class Raft(state.State):
    loop, set_leader = None, lambda self, leader: None

    def __init__(self, name, peers, saved, send):
        state.Timer = Timer
        state.asyncio = SimpleNamespace(
            ensure_future=run, futures=asyncio, iscoroutinefunction=asyncio.iscoroutinefunction
        )
        self.id, self.post, self.lines = f"{name}:1", send, []
        self.server = SimpleNamespace(
            cluster=[(peer, 1) for peer in peers], cluster_count=len(peers)
        )
        self.storage, entries = self.disk = saved or (Storage(), [])
        self.log, self.state_machine = Log(entries), SimpleNamespace(apply=self.lines.append)
        self.state = state.Follower(self)

    async def send(self, data, to):
        self.post(to.partition(":")[0] if isinstance(to, str) else to[0], data)

    def broadcast(self, data):
        for peer in self.cluster:
            run(self.send(data, peer), None)

    def receive(self, sender, data):
        # Its event loop logs this error and goes on. Rejections of old terms lack a `request_id`.
        with suppress(KeyError):
            self.request_handler(data | {"sender": (sender, 1)})

    def leads(self):
        return isinstance(self.state, state.Leader)


timeouts = [
    Timeout(lambda it: it.state.election_timer.fire(), when=lambda it: not it.leads()),
    Timeout(lambda it: it.state.heartbeat(), when=Raft.leads, seconds=0.3),
]
suite = suites.replicated_log(
    connect(Raft, start="start", receive="receive", timeouts=timeouts, durable="disk"),
    submit=lambda it, line: it.leads() and it.log.write(it.storage.term, line),
    committed="impl.lines",
    term="impl.storage.term",
    leads=lambda node: node.impl.leads(),
)
