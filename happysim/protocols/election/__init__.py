"""Leader election with pluggable strategies: bully, ring, and randomized voting.

With each of them a term has at most one leader, and a member's term never decreases, so the term
can serve as a fencing token.

**Source**: for bully, Garcia-Molina, *Elections in a distributed computing system*, 1982. For the
ring, Le Lann, *Distributed systems: towards a formal approach*, 1977, and Chang and Roberts, *An
improved algorithm for decentralized extrema-finding in circular configurations of processes*, 1979.
For voting, Ongaro and Ousterhout, *In search of an understandable consensus algorithm*, 2014,
section 5.2.

**Assumes**: messages may be lost, delayed, reordered and duplicated. Members crash, and restart
with what they have synced. All have the same membership and strategy. Voting makes progress
whenever a majority is connected. Bully and ring have a single leader only if delays are bounded and
all live members can reach each other. Under a partial partition, a member may lead those that it
reaches in a higher term without the other leader finding out.

**Deviates**:

- Every election has a term. Bully and ring assign terms to members round-robin.
- A recovered bully waits for a heartbeat, and starts an election if the leader has a lower rank.
- The ring acknowledges each token, skips silent members, and broadcasts the victory.
- Voting has no log, so any candidate is eligible.
"""

from happysim.protocols.election.bully import Answer, BullyStrategy, Challenge
from happysim.protocols.election.member import LeaderElection, Strategy
from happysim.protocols.election.messages import Campaign, Heartbeat, Victory
from happysim.protocols.election.randomized import CastVote, RandomizedStrategy, SeekVote
from happysim.protocols.election.ring import Passed, Receipt, RingStrategy, Token
from happysim.protocols.election.seniority import seniority

__all__ = [
    "Answer",
    "BullyStrategy",
    "Campaign",
    "CastVote",
    "Challenge",
    "Heartbeat",
    "LeaderElection",
    "Passed",
    "RandomizedStrategy",
    "Receipt",
    "RingStrategy",
    "SeekVote",
    "Strategy",
    "Token",
    "Victory",
    "seniority",
]
