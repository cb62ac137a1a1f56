"""etcd's Raft without restarts or snapshots, for `tla/example.ndjson` of etcd-io/raft."""

from happysim import Node, World, action, always, message, on
from happysim.logs import Event, log_mapping

NAMES = [str(number) for number in range(1, 11)]
# An entry is its term, and the server that it adds or removes, if any.
BOOTSTRAP = tuple((1, name) for name in NAMES[:5])


@message
class Msg:
    type: str
    term: int
    index: int = 0
    commit: int = 0
    reject: bool = False
    entries: int = 0
    suffix: tuple = ()  # The entries, after the term of the one before them.


class Server(Node):
    log: tuple = ()
    term: int = 0
    commit: int = 0
    applied: int = 0
    voters: frozenset = frozenset()
    vote: str = "0"
    role: str = "StateFollower"
    match: dict[str, int] = {}
    request: tuple = ()

    def suffix(self, index):
        return (self.log[index - 1][0] if index else 0, *self.log[index:])

    @action(when=lambda s: s.role != "StateLeader" and s.name in s.voters)
    def campaign(self, host):
        self.term, self.vote, self.role, self.match = self.term + 1, self.name, "StateCandidate", {}
        for to in sorted(self.voters - {self.name}):
            host.send(
                to, Msg("MsgVote", self.term, len(self.log), suffix=self.suffix(len(self.log)))
            )
        host.send(self.name, Msg("MsgVoteResp", self.term))

    @action(when=lambda s: s.role == "StateCandidate" and 2 * len(s.match) > len(s.voters))
    def lead(self, host):
        self.role = "StateLeader"

    @action(over=["", *NAMES], when=lambda s: s.role == "StateLeader")
    def propose(self, host, server):
        self.log += ((self.term, server),)
        host.send(self.name, Msg("MsgAppResp", self.term, len(self.log)))

    def probes(self):
        peers = sorted(self.voters - {self.name})
        return [(to, at) for to in peers for at in range(self.match.get(to, 0), len(self.log) + 1)]

    @action(over=probes, when=lambda s: s.role == "StateLeader")
    def replicate(self, host, to, index):
        rest = len(self.log) - index, self.suffix(index)
        host.send(to, Msg("MsgApp", self.term, index, self.commit, False, *rest))

    @action(over=lambda s: s.voters - {s.name}, when=lambda s: s.role == "StateLeader")
    def heartbeat(self, host, to):
        host.send(to, Msg("MsgHeartbeat", self.term, 0, min(self.commit, self.match.get(to, 0))))

    @action(when=lambda s: s.role == "StateLeader")
    def advance(self, host):
        held = sorted(self.match.get(each, 0) for each in self.voters)[(len(self.voters) - 1) // 2]
        if held > self.commit and self.log[held - 1][0] == self.term:
            self.commit = held

    @action(when=lambda s: any(server for _, server in s.log[s.applied : s.commit]))
    def reconfigure(self, host):
        self.applied = 1 + next(at for at in range(self.applied, self.commit) if self.log[at][1])
        self.voters ^= {self.log[self.applied - 1][1]}

    @on(Msg)
    def receive(self, host, sender, msg):
        if msg.term > self.term:
            self.term, self.vote, self.role = msg.term, "0", "StateFollower"
        if msg.term == self.term and not msg.type.endswith("Resp"):
            self.request = sender, msg
        elif msg.term == self.term and not msg.reject:
            self.match[sender] = max(self.match.get(sender, 0), msg.index)

    @action(when=lambda s: s.request != ())
    def answer(self, host):
        (to, msg), self.request, index, reject = self.request, (), 0, False
        if msg.type == "MsgVote":
            own = self.suffix(len(self.log))[0], len(self.log)
            reject = self.vote not in ("0", to) or (msg.suffix[0], msg.index) < own
            self.vote = self.vote if reject else to
        elif msg.type == "MsgHeartbeat":
            self.role, self.commit = "StateFollower", max(self.commit, msg.commit)
        elif msg.index < self.commit:
            index = self.commit
        elif msg.index > len(self.log) or self.suffix(msg.index)[0] != msg.suffix[0]:
            index, reject = msg.index, True
        else:
            index = msg.index + msg.entries
            if self.log[msg.index : index] != msg.suffix[1:]:
                self.log = self.log[: msg.index] + msg.suffix[1:]
            self.role, self.commit = "StateFollower", max(self.commit, min(msg.commit, index))
        host.send(to, Msg(f"{msg.type}Resp", self.term, index, reject=reject))


def cluster():
    founders = [Server(name, BOOTSTRAP, 1, 5, 5, frozenset(NAMES[:5])) for name in NAMES[:5]]
    return World.of(*founders, *map(Server, NAMES[5:]))


@always(cluster)
def one_leader_per_term(world):
    terms = [each.term for each in world.nodes() if each.role == "StateLeader"]
    return len(terms) == len(set(terms))


STEPS = {"BecomeCandidate": "campaign", "BecomeLeader": "lead", "Commit": "advance"}


@log_mapping(cluster, derived={"last": lambda server: len(server.log)})
def etcd_log(line):
    event, msg = line["event"], line["event"].get("msg", {})
    name, node, change = event["name"], event["nid"], event.get("prop", {}).get("cc", {})
    state = event["state"] | {"role": event["role"], "last": event["log"]}
    fields = {k: msg[k] for k in ("type", "term", "index", "commit", "reject", "entries") if msg}
    if name.startswith("Receive"):
        return Event(node, "Msg", source=msg["from"], arguments=fields, before=state)
    if name in ("Replicate", "ChangeConf"):
        server = change["changes"][0]["nid"] if change else ""
        return Event(node, "propose", arguments={"server": server}, before=state)
    if change.get("newconf"):
        return Event(node, "reconfigure", state=state | {"voters": change["newconf"]})
    if not msg:
        return Event(node, STEPS.get(name), state=state)
    to, sent = msg["to"], [{"target": msg["to"], "arguments": fields}]
    if msg["type"] == "MsgVote" or to == node:
        return Event(node, state=state, sent=sent)
    if msg["type"].endswith("Resp"):
        when = "before" if msg["type"] == "MsgVoteResp" else "state"
        return Event(node, "answer", sent=sent, **{when: state})
    if msg["type"] == "MsgApp":
        return Event(
            node, "replicate", arguments={"to": to, "index": msg["index"]}, state=state, sent=sent
        )
    return Event(node, "heartbeat", arguments={"to": to}, state=state, sent=sent)
