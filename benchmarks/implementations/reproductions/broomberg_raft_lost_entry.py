"""JoshBroomberg/raft-python a0b52f0, without happysim: an older log wins, and replaces a commit."""

import tempfile
import time

from raft.node.actor import NewCommandRequest, PersistedState, RaftLog, RaftNodeActor, RaftNodeState


class Transport:
    """Delivers a request of `sender` if both ends are `connected`. Otherwise it times out."""

    def __init__(self, sender):
        self.sender = sender

    def send_command(self, node_id, cmd, request_body, timeout):
        if {self.sender, node_id} <= connected:
            return getattr(nodes[node_id], cmd)(request=request_body)
        return None


def tick(number, times):
    for _ in range(times):
        nodes[number].tick()
        time.sleep(0.05)


def submit(number, command):
    nodes[number].new_command(NewCommandRequest(command=command))
    time.sleep(0.2)


def committed(number):
    node = nodes[number]
    return [entry.command for entry in node.log.get_entries()[: node.node_state.commit_index + 1]]


with tempfile.TemporaryDirectory() as folder:
    nodes = [
        RaftNodeActor(
            RaftNodeState(number, election_timeout=12),
            PersistedState(f"{folder}/state{number}.db"),
            RaftLog(f"{folder}/log{number}.db"),
            Transport(number),
        )
        for number in range(3)
    ]
    connected = {0, 1, 2}
    tick(0, 14)
    connected = {1, 2}
    submit(0, "stale")
    tick(2, 10)
    tick(1, 14)
    submit(1, "committed")
    connected = {0, 2}
    tick(2, 10)
    tick(0, 20)
    print(f"node 1 has committed {committed(1)}, and node 0 {committed(0)}")
