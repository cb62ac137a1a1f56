"""arleenchr/raft f648880, without happysim: a voter campaigns in the term in which it has voted.

Put its folder `src` on the path. Calls replace XML-RPC, and the script fires the election timers.
"""

import json
import os
import time

from lib.app import KVStore
from lib.raft import RaftNode
from lib.struct.address import Address


class Node(RaftNode):
    def _RaftNode__send_request(self, request, method, to):
        if not {self.address.ip, to.ip} <= connected:
            raise TimeoutError
        return json.loads(getattr(nodes[to.ip], method)(json.dumps(request)))

    def _RaftNode__print_log(self, text): ...

    def reset_election_timer(self): ...


connected = {"a", "b", "c"}
nodes = {"a": Node(KVStore(), Address("a", 1))}
for name in "bc":
    nodes[name] = Node(KVStore(), Address(name, 1), Address("a", 1))
time.sleep(0.5)
connected = {"b", "c"}
nodes["b"].start_election()
time.sleep(1)  # It has the vote of c, and counts after two seconds.
connected = set()
time.sleep(2)
connected = {"a", "c"}
nodes["c"].start_election()
time.sleep(3)
print({name: (node.type.name, node.current_term) for name, node in nodes.items()}, flush=True)
os._exit(0)  # The leaders' threads never end.
