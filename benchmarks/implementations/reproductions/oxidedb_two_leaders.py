"""OxideDB 0.1.0, without happysim: a vote from term 1 makes a second leader of term 2.

By default a call times out sooner than an election, so the thread that has the response is delayed.
"""

import threading
import time

from oxidedb.raft import MemoryRaftNode


class Client:
    def request_vote(self, peer, request):
        if peer == 1 and (request.candidate_id, request.term) in [(0, 1), (2, 2)]:
            response = nodes[1].request_vote(request)
            if request.term == 1:
                late.wait()
            return response


late, never = threading.Event(), {"election_timeout_min": 10**6, "election_timeout_max": 10**6}
nodes = [
    MemoryRaftNode(me, list({0, 1, 2} - {me}), None, network_client=Client(), **never)
    for me in range(3)
]
for me in 0, 0, 2, 2:
    nodes[me]._start_election()
    time.sleep(0.1)
late.set()
time.sleep(0.2)
print([(node.state.name, node.current_term) for node in nodes])  # 0 and 2 both lead term 2
