"""A run is shrunk even if its failure needs the order of the events in one nanosecond."""

from __future__ import annotations

from happysim import check, suites
from happysim.sans_io import connect
from happysim.trace.timed.shrink import shrink_in_time
from properties.support.sizes import sized


class Leaseless:
    """Leads until it hears of a later term, so two servers may lead at once."""

    def __init__(self, name, peers, send):
        self.peers = peers
        self.send = send
        self.term = 0
        self.leads = False
        self.is_candidate = False

    def timeout(self):
        if not self.leads:
            self.term += 1
            self.is_candidate = True
            for peer in self.peers:
                self.send(peer, ("ask", self.term))

    def receive(self, sender, message):
        kind, term = message
        if kind == "ask" and term > self.term:
            self.term = term
            self.leads = False
            self.is_candidate = False
            self.send(sender, ("ok", term))
        elif kind == "ok" and term == self.term and self.is_candidate:
            self.leads = True


def test_a_cut_that_is_mended_right_after_a_step_still_loses_its_messages():
    servers = connect(Leaseless, receive="receive", timeouts=["timeout"])
    for seed in range(sized(1, 3)):
        suite = suites.leader_election(
            servers, leads="impl.leads", term="impl.term", exclusive=True, nodes=3, seed=seed
        )
        shrunk = shrink_in_time(check(suite["single_leader[openings]"]))
        assert "not shrunk" not in " ".join(shrunk.notes)
        # Each of two elections has a timeout, two requests and two votes.
        assert len(shrunk.schedule) <= 10
