"""The goals of the general suites, for servers that discard what they have committed."""

import pytest

from happysim import ClientRequest, Faults, Node, RaftNode, check, durable, message, on, suites
from happysim.sans_io import connect
from properties.support.sizes import sized

GOALS = ("never_stuck", "replicas_catch_up")


def verdicts(suite):
    """Check each goal in the first of its scenarios, which is searched."""
    members = [[each for each in suite if each.name.startswith(goal)] for goal in GOALS]
    return [check(each[0], max_worlds=sized(300, 1500)) for each in members if each]


def _committed(node):
    log = node.log
    entries = log.entries[: max(0, node.commit_index - log.offset)]
    return {at: getattr(it, "command", None) for at, it in enumerate(entries, log.offset + 1)}


@pytest.mark.slow
def test_a_raft_that_compacts_at_every_commit_is_not_stuck():
    suite = suites.replicated_log(
        lambda name: RaftNode(name, roll_call=None, snapshot_entries=1, trailing_entries=0),
        request=ClientRequest,
        committed=_committed,
    )
    assert not any(each.broken for each in verdicts(suite))


class Chain:
    """n1 commits each command at once, discards it, and announces its snapshot."""

    def __init__(self, name, send, peers, limit):
        self.name, self.send, self.peers, self.limit = name, send, peers, limit
        self.state, self.entries = {"offset": 0}, []

    def append(self, command):
        if self.name == "n1" and self.state["offset"] < self.limit:
            self.state["offset"] += 1

    def announce(self):
        if self.name == "n1":
            self.send(self.peers, self.state["offset"])

    def receive(self, offset):
        self.state["offset"] = max(offset, self.state["offset"])

    def committed(self):
        return dict(enumerate(self.entries, self.offset()))

    def offset(self):
        return self.state["offset"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("limit", "committed"),
    [(2, "impl.committed"), (1e9, "impl.committed"), (1e9, lambda node: node.impl.committed())],
)
def test_a_compacting_log_is_stuck_only_if_its_commits_end(limit, committed):
    kind = connect(
        lambda name, send, peers: Chain(name, send, peers, limit),
        receive="receive",
        timeouts="announce",
        durable=["state"],
    )
    suite = suites.replicated_log(kind, submit="append", committed=committed, faults=Faults())
    assert {each.broken for each in verdicts(suite)} == {limit == 2}


@message
class Propose:
    value: str


class Tidy(Node):
    """n1 decides, and discards its decision a moment later."""

    chosen: str | None = None
    is_over: bool = durable(False)

    @on(Propose)
    def decide(self, host, sender, proposal):
        if self.name == "n1" and not self.is_over:
            self.chosen, self.is_over = proposal.value, True
            host.set_timer("discard", seconds=0.1)

    @on.timer("discard")
    def discard(self, host):
        self.chosen = None


def test_a_decision_that_was_discarded_still_counts_after_a_fault():
    suite = suites.consensus(
        Tidy, request=Propose, decided="chosen", faults=Faults(crashes=1, crashable=["n2"])
    )
    assert not any(each.broken for each in verdicts(suite))
