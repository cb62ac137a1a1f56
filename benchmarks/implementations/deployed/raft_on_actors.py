"""JoshBroomberg/raft-python at a0b52f0, which uses threads, pykka, pydantic and SQLite."""

import random  # noqa: TID251 - the sandbox answers it
import time
from threading import Thread

from raft.config import HOSTS
from raft.network import inbound_rpc
from raft.node import actor

from happysim import program, suites

TICK_SECONDS = 0.01
RUN_SECONDS = 0.3


class Replica:
    def run(self, index):
        self.volatile = actor.RaftNodeState(index, election_timeout=random.uniform(7, 15))
        self.durable = actor.PersistedState("disk/state.sqlite")
        self.entries = actor.RaftLog("disk/entries.sqlite")
        self.node = actor.RaftNodeActor.start(self.volatile, self.durable, self.entries).proxy()
        Thread(target=inbound_rpc.run_inbound_rpc_listener, args=(HOSTS[index], self.serve)).start()
        while True:
            self.node.tick()
            time.sleep(TICK_SECONDS)

    def serve(self, *connection):
        inbound_rpc.handle_inbound_rpc_socket(self.node, *connection)

    def append(self, command):
        self.node.new_command(actor.NewCommandRequest(command=command))


def replica(name, peers):
    return program(name, Replica(), int(name.removeprefix("n")) - 1, folder="disk")


def committed(server):
    count = server.app.volatile.commit_index + 1
    return [entry.command for entry in server.app.entries.get_entries()[:count]]


suite = suites.replicated_log(
    replica,
    nodes=3,
    timeout=15 * TICK_SECONDS,
    submit="append",
    committed=committed,
    leads="app.volatile.is_leader",
    term=lambda server: server.app.durable.get_current_term(),
)


def timed_invariant():
    wanted = "single_leader_per_term[3_nodes_elections]"
    return next(member for member in suite if member.name == wanted)
