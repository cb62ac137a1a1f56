"""SWIM: group membership by random probing, suspicion and gossip.

**Source**: Das, Gupta and Motivala, *SWIM: scalable weakly-consistent infection-style process group
membership protocol*, DSN 2002. For local health, and for notifying a suspect, Dadgar, Phillips and
Currey, *Lifeguard: local health awareness for more accurate failure detection*, DSN-W 2018.

**Assumes**: messages may be lost, delayed, reordered and duplicated. Members crash, and restart
with what they have synced. If round trips take less than `probe_seconds`, no live member is
suspected, and a crashed one is probed within 2n - 1 periods, or about 1.6 on average.

**Deviates**:

- A higher incarnation overrides DEAD. Each period a member pings one dead member and one that has
  left, so that the sides of a partition find each other again.
- A member with `seeds` keeps the names of all members that it has ever known on disk. Each period
  it contacts one of these or of its seeds that it has not heard of since its restart.
- A suspicion lasts a number of periods, not a fixed time.
- A ping carries its origin, so delegates keep no state.
- Lifeguard's nacks and dynamic suspicion timeouts are not implemented.
"""

from happysim.protocols.swim.claims import Claim, Status, Update, standing
from happysim.protocols.swim.member import MembershipProtocol
from happysim.protocols.swim.member_list import Probe
from happysim.protocols.swim.messages import Ack, Join, Leave, News, Ping, PingRequest

__all__ = [
    "Ack",
    "Claim",
    "Join",
    "Leave",
    "MembershipProtocol",
    "News",
    "Ping",
    "PingRequest",
    "Probe",
    "Status",
    "Update",
    "standing",
]
