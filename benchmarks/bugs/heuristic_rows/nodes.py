"""The parts of the default search for the invariants of untimed nodes."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from unittest.mock import patch

from benchmarks.harness.ablation import Row, default_on, returning

_GUIDED = "happysim.search.guided"
_INTERLEAVED = "happysim.search.interleaved"


@contextmanager
def _guided_runs_with(name: str, value: object) -> Iterator[None]:
    """Patch the guided runs in Python, and use them instead of their native twin."""
    with patch(f"{_GUIDED}.episode.kernel", object), patch(f"{_GUIDED}.{name}", value):
        yield


def _no_runs(search: object) -> Iterator[None]:
    yield from ()


ROWS = [
    Row(
        "breadth-first search after its start",
        "a proof of Paxos with three clients",
        default_on("benchmarks.models.row_proofs", "with_history"),
        returning(f"{_INTERLEAVED}.interleaving.Interleaving.should_stop_states", True),
    ),
    Row(
        "dropping dead messages",
        "a proof of Raft with two leaders",
        default_on("properties.raft.safety", "linearizable"),
        partial(patch, f"{_INTERLEAVED}.passes._TRIALS_MAX", 0),
    ),
    Row(
        "leaving out partitions",
        "a proof of two-phase commit",
        default_on("benchmarks.models.row_proofs", "with_partition"),
        returning(f"{_INTERLEAVED}.passes.can_leave_out_partitions", False),
        is_small=True,
    ),
    Row(
        "sets of states",
        "a proof of heartbeats",
        default_on("benchmarks.models.row_proofs", "with_resends"),
        returning(f"{_INTERLEAVED}.proof_turns.ProofTurns.take_turn", ()),
    ),
    Row(
        "guided runs",
        "mongo.position_without_term",
        default_on("benchmarks.planted.deep_bugs", "mongo.position_without_term"),
        returning(f"{_INTERLEAVED}.shares.Shares.for_waiting_states", 0),
    ),
    Row(
        "restarts from rare states",
        "mongo.position_without_term",
        default_on("benchmarks.planted.deep_bugs", "mongo.position_without_term"),
        partial(_guided_runs_with, "runs._FROM_START", 1),
    ),
    Row(
        "long runs",
        "wrapping_numbers",
        default_on("benchmarks.planted.wrapping_numbers", "no_receiver_is_ahead"),
        partial(_guided_runs_with, "runs._LONG_RUN", 0),
    ),
    Row(
        "redeliveries",
        "adopted_paxos.counts_old_promises",
        default_on("benchmarks.planted.public_bugs", "adopted_paxos.counts_old_promises"),
        partial(patch, f"{_GUIDED}.model.REDELIVERIES", None),
    ),
    Row(
        "splices",
        "adopted_paxos.counts_old_promises",
        default_on("benchmarks.planted.public_bugs", "adopted_paxos.counts_old_promises"),
        partial(_guided_runs_with, "splices._SPLICE", 0),
    ),
    Row(
        "flooding",
        "flags",
        default_on("benchmarks.planted.flags", "converges"),
        partial(patch, f"{_GUIDED}.guided_search.GuidedSearch._flooding_episode", _no_runs),
    ),
    Row(
        "capped runs",
        "moved_folders",
        default_on("benchmarks.planted.moved_folders", "trees_converge"),
        partial(patch, f"{_GUIDED}.guided_search._CAPS", ()),
    ),
    Row(
        "repairs as novelty",
        "lost_delta",
        default_on("benchmarks.planted.lost_delta", "statuses_converge"),
        returning("happysim.search.convergence.sample.ConvergenceSample.novelty_of", 0),
    ),
    Row(
        "skipped ticks",
        "polled_election",
        default_on("benchmarks.planted.polled_election", "one_leader"),
        returning(f"{_GUIDED}.model.Model.ignore_clocks", None),
    ),
    Row(
        "overtaking connections",
        "tcp_mirrors",
        default_on("benchmarks.planted.tcp_mirrors", "reads_are_fresh"),
        partial(_guided_runs_with, "runs._OVERTAKE", 0),
    ),
]
