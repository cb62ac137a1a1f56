"""Invariants of terms, votes and elections.

Sections are those of Ongaro, *Consensus: bridging theory and practice*, 2014. A server may lose
unsynced state in a crash as long as no other server has relied on it, so durability is checked
where the state is counted, not where it is written.
"""

from __future__ import annotations

from collections.abc import Collection

from happysim.protocols.raft import Role
from happysim.protocols.raft.configuration import is_quorum
from happysim.suites.protocols.raft.rules import (
    Server,
    Servers,
    listed,
    log_end,
    state_rule,
    step_rule,
    term_at,
)


@step_rule("current_term")
def term_monotonic(before: Server, after: Server, servers: Servers) -> str | None:
    """Section 3.3: a server's term never decreases."""
    if after.current_term < before.current_term:
        return f"{after.name} went back from term {before.current_term} to {after.current_term}"
    return None


@step_rule("current_term voted_for leader")
def one_vote_per_term(before: Server, after: Server, servers: Servers) -> str | None:
    """Section 3.4: a server keeps its vote for the whole term, or changes it to the leader."""
    is_changed = before.voted_for not in (None, after.voted_for)
    is_for_winner = after.leader is not None and after.voted_for == after.leader != after.name
    if after.current_term == before.current_term and is_changed and not is_for_winner:
        return (
            f"{after.name} changed its vote in term {after.current_term} from {before.voted_for} "
            f"to {after.voted_for}"
        )
    return None


@step_rule("current_term voted_for role log")
def election_restriction(before: Server, after: Server, servers: Servers) -> str | None:
    """Section 3.6.1: a server votes only for a candidate whose log is at least as up to date."""
    term, candidate = after.current_term, servers.get(after.voted_for)
    if candidate is None or (term, after.voted_for) == (before.current_term, before.voted_for):
        return None
    is_running = candidate.role is Role.CANDIDATE and candidate.current_term == term
    if is_running and log_end(candidate.log) < log_end(after.log):
        return (
            f"{after.name}, whose last (term, index) is {log_end(after.log)}, voted for "
            f"{candidate.name}, whose last is {log_end(candidate.log)}"
        )
    return None


@state_rule("current_term voted_for role leader votes log commit_index configuration")
def elected_by_quorum(servers: Servers) -> str | None:
    """Sections 3.4 and 3.8: a candidate counts only real, durable votes, and a leader has a quorum.

    A leader is checked only until it commits in its term, because it may then change the voters.
    """
    for server in servers.values():
        name, term, candidate = server.name, server.current_term, servers.get(server.voted_for)
        if candidate is not None and candidate.current_term < term:
            return f"{name} voted for {candidate.name} in term {term}, which that has not reached"
        if server.role is Role.CANDIDATE:
            if false := server.votes - _possible_voters(server, servers):
                return f"{name} counts a vote of {listed(false)} in term {term} that is not there"
        elif server.role is Role.LEADER and _has_its_first_configuration(server):
            voters = _possible_voters(server, servers)
            if not is_quorum(server.configuration.electorates, voters):
                return f"{name} leads term {term} with only the votes of {listed(voters)}"
    return None


def _has_its_first_configuration(leader: Server) -> bool:
    """Return whether `leader` has committed nothing in its term, and appended at most a no-op."""
    log, term = leader.log, leader.current_term
    if term_at(log, leader.commit_index) == term:
        return False
    return all(each.command is None for each in log.entries if each.term == term)


def _possible_voters(candidate: Server, servers: Servers) -> set[str]:
    """Return the names of the servers that voted for `candidate` in its term, or may have.

    A vote is no longer known once its server is in a later term, or has changed it to the winner.
    """
    term = candidate.current_term
    return {
        each.name
        for each in servers.values()
        if each.current_term > term
        or (each.current_term == term and each.voted_for == candidate.name)
        or (each.current_term == term and each.voted_for in _winners(term, candidate, servers))
    }


def _winners(term: int, loser: Server, servers: Servers) -> set[str]:
    """Return the servers other than `loser` that some server follows as the leader of `term`."""
    known = {each.leader for each in servers.values() if each.current_term == term}
    return known - {None, loser.name}


def could_win(candidate: Server, voters: Collection[Server]) -> bool:
    """Return whether `voters` would elect `candidate` if it started a new term now."""
    if not candidate.is_up or not candidate.configuration.has_vote(candidate.name):
        return False
    end = log_end(candidate.log)
    willing = [each.name for each in voters if log_end(each.log) <= end]
    return is_quorum(candidate.configuration.electorates, willing)


@step_rule("current_term voted_for leader hears_leader check_quorum")
def leader_stickiness(before: Server, after: Server, servers: Servers) -> str | None:
    """Section 4.2.3: with `check_quorum`, a server that hears from a leader votes for no other.

    This does not hold during a leadership transfer.
    """
    is_new = (after.current_term, after.voted_for) != (before.current_term, before.voted_for)
    is_for_rival = after.voted_for not in (None, after.name, after.leader)
    if after.check_quorum and before.hears_leader and is_new and is_for_rival:
        return f"{after.name} voted for {after.voted_for}, although it hears from a leader"
    return None


@state_rule("role timers configuration")
def election_timer_is_set(servers: Servers) -> str | None:
    """Section 3.4: a voter that is not the leader has a timer, so it can start an election."""
    for server in servers.values():
        is_waiting = server.is_up and server.role is not Role.LEADER and not server.timers
        if is_waiting and server.configuration.has_vote(server.name):
            return f"{server.name} has no timer, so it would wait for a leader forever"
    return None
