"""Compares smt() with an exhaustive search.

    python -m benchmarks.proofs.smt [seconds] [word]

`seconds` limits each search, and `word` selects the models whose names contain it. Each model is
checked by the default smt(), then by the solver alone with each clock encoding, and then by a
breadth-first search up to the limit. Times are CPU times. Sizes are local states per process,
before and after reduction. An inductive invariant and a few margins follow.

    python -m benchmarks.proofs.smt 10 refutations [file ...]

finds a counterexample to every broken variant, or to those in the given files, by the solver and by
a search. "searched" means that the search inside smt() found the run, and not z3.
"""

from __future__ import annotations

import argparse
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

from benchmarks.harness import ROOT
from benchmarks.harness.arguments import parse
from benchmarks.models.synod import PAXOS, Acceptor, IgnoresVotes, agreement, synod, two_ballots
from happysim import Broken, Faults, Property, Unknown, Verdict, World, bfs, explore, smt
from happysim.front.discovery.property_files import import_file, properties_in
from happysim.model.timing import Timing
from happysim.protocols.raft import RaftNode
from happysim.smt.induction import induction
from happysim.smt.margin import margin
from happysim.smt.runs.encoding import CLOCKS
from properties.election import safety as election
from properties.lock import single_server as lock
from properties.lock.bugs import leases as lease
from properties.lock.bugs.single_server import TrustsStaleWriters
from properties.paxos import safety as paxos
from properties.raft import safety as raft
from properties.support.files import bug_files


class VotesInMemory(RaftNode):
    """The vote is lost in a crash."""

    voted_for: str | None = None


class Forgets(Acceptor):
    """The vote of an acceptor is lost in a crash."""

    vote: tuple[int, str] | None = None


class Model(NamedTuple):
    name: str
    prop: Property
    within: Callable[[World], bool] | None = None


def elections(size: int, **options: Any) -> Property:
    return raft.single_leader_per_term.over(raft.cluster, size=size, **options)


def synods(**options: Any) -> Property:
    return agreement.over(synod, **options)


def tokens(highest: int) -> Callable[[World], bool]:
    return lambda world: world["lock"].token <= highest


CRASH = Faults(crashes=1)
# The solver's resource limit for one counterexample, in its own units: about 60 seconds.
EFFORT = 600_000_000
CRASHED = election.single_leader_per_term.over(election.elections_and_a_crash)
FENCING = lock.the_store_is_written_in_order_of_tokens
MODELS = [
    Model("Raft, 3 servers, terms <= 1", elections(3), raft.max_term(1)),
    Model("Raft, 3 servers, terms <= 2", elections(3), raft.max_term(2)),
    Model("Raft, 3 servers, terms <= 3", elections(3), raft.max_term(3)),
    Model("Raft, 5 servers, terms <= 1", elections(5), raft.max_term(1)),
    Model("Raft, 5 servers, terms <= 2", elections(5), raft.max_term(2)),
    Model("Raft, 3 servers, terms <= 2, pre-vote", elections(3, pre_vote=True), raft.max_term(2)),
    Model("Raft, 3 servers, terms <= 2, a crash", elections(3, faults=CRASH), raft.max_term(2)),
    Model(
        "the same, vote not durable, terms <= 1",
        elections(3, kind=VotesInMemory, faults=CRASH),
        raft.max_term(1),
    ),
    Model("fencing, tokens <= 3", FENCING.over(lock.two_workers), tokens(3)),
    Model("fencing", FENCING.over(lock.two_workers)),
    Model("no fencing", FENCING.over(lock.two_workers, store=TrustsStaleWriters)),
    Model("fencing, the server restarts", FENCING.over(lock.the_server_restarts)),
    Model("Paxos, 3 acceptors, 2 proposers, 2 ballots", synods()),
    Model("Paxos, 3 proposers, 3 ballots", synods(proposers=((1,), (2,), (3,)))),
    Model("Paxos, 2 proposers, 4 ballots", synods(proposers=((1, 3), (2, 4)))),
    Model("Paxos, 5 acceptors, 2 ballots", synods(size=5, phase1=3, phase2=3)),
    Model("Paxos, an acceptor restarts", synods(faults=CRASH)),
    Model("the same, vote not durable", synods(acceptor=Forgets, faults=CRASH)),
    Model("Paxos, votes ignored", synods(kind=IgnoresVotes)),
    Model("Flexible Paxos, 4 acceptors, 3 and 2", synods(size=4, phase1=3)),
    Model("the same, 2 and 2: broken", synods(size=4)),
    Model("PaxosNode, 2 of 3 propose", paxos.agreement),
    Model("PaxosNode, a second attempt", paxos.agreement.over(paxos.second_attempt)),
    Model("PaxosNode, an acceptor restarts", paxos.agreement.over(paxos.acceptor_crashes)),
    Model("PaxosNode, clients", paxos.agreement.over(paxos.two_clients)),
    Model("bully, 3 members", election.single_leader_per_term),
    Model("bully, a crash and a restart", CRASHED),
    Model("votes, 3 members", election.single_leader_per_term.over(election.votes)),
]


def uncached(prop: Property) -> Property:
    """Return `prop` over a new instance of its scenario, with empty caches."""
    return prop.over(prop.scenario.function, **dict(prop.scenario.arguments))


def row(*cells: str) -> None:
    widths = (42, 9, 8, 10, 8, 8, 13, 9)
    print("".join(cell.ljust(width) for cell, width in zip(cells, widths, strict=False)))


def refutations(seconds: float, *files: str) -> None:
    """Print the counterexample lengths of both, skipping models that the solver cannot encode."""
    print(f"{'wrong variant':64}{'smt':26}{'seconds':9}{'search':14}seconds")
    for path in map(Path, files) if files else (ROOT / each for each in bug_files()):
        module = import_file(path, ROOT)
        for prop in properties_in(module):
            refute(module.__name__.removeprefix("properties.").replace(".bugs", ""), prop, seconds)


def refute(file: str, prop: Property, seconds: float) -> None:
    within = prop.scenario.bounds.constraint
    began = time.process_time()
    by = smt(seconds=600, effort=EFFORT)
    solved = explore(prop.scenario, prop, by=by, within=within)[prop]
    solving = time.process_time() - began
    if isinstance(solved, Unknown) and ("local states" in solved.reason or not prop.must_break):
        return
    began = time.process_time()
    found = explore(prop.scenario, prop, by=bfs(), within=within, seconds=seconds)[prop]
    searching = time.process_time() - began
    text = solved.reason if isinstance(solved, Unknown) else length(solved)
    text += ", searched" if any("found by a search" in note for note in solved.notes) else ""
    row = f"{text:26}{solving:<9.1f}{length(found):14}{searching:.1f}"
    print(f"{file + '::' + prop.name:64}{row}", flush=True)


def length(verdict: Verdict) -> str:
    if not isinstance(verdict, Broken) or verdict.schedule is None:
        return type(verdict).__name__
    return f"{len(verdict.schedule)}{', shortest' if verdict.shortest else ''}"


def main(seconds: float, word: str = "") -> None:
    row("model", "verdict", "smt()", *CLOCKS, "states", "seconds")
    solvers = [smt(seconds=600), *(smt(clock=each, seconds=600, search=False) for each in CLOCKS)]
    for name, model, within in (model for model in MODELS if word in model.name):
        times = []
        for by in solvers:
            prop = uncached(model)
            began = time.process_time()
            verdict = explore(prop.scenario, prop, by=by, within=within)[prop]
            times.append(f"{time.process_time() - began:.2f}")
        prop = uncached(model)
        began = time.process_time()
        searched = explore(prop.scenario, prop, by=bfs(), within=within, seconds=seconds)
        searching = time.process_time() - began
        worlds = f"{'> ' if searched.stopped == 'seconds' else ''}{searched.worlds:,}"
        row(
            name,
            type(verdict).__name__,
            *times,
            worlds,
            f"{searching:.1f}",
        )
        print(f"  {verdict}; {'; '.join(verdict.notes)}", flush=True)
    if not word:
        inductive()
        margins()


def inductive() -> None:
    """Time the inductive invariant of Paxos, and the solver's search of all runs."""
    prop = agreement.over(two_ballots)
    for by in (induction(*PAXOS), smt()):
        began = time.process_time()
        verdict = explore(prop.scenario, prop, by=by)[prop]
        print(f"{type(by).__name__}: {verdict} in {time.process_time() - began:.2f} s")


def margins() -> None:
    prop = lease.one_client_believes_to_have_the_lock
    timing = Timing(latency=("0.001", "0.05"), drift="0.01")
    for parameter in ("drift", "latency", "timer hold"):
        began = time.process_time()
        found = margin(prop, parameter, timing)
        print(f"{found} in {time.process_time() - began:.2f} s")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("seconds", nargs="?", type=float, default=10.0)
    parser.add_argument("words", nargs="*")
    options = parse(parser, small="1 'Raft, 3 servers, terms <= 1'")
    if options.words[:1] == ["refutations"]:
        refutations(options.seconds, *options.words[1:])
    else:
        main(options.seconds, " ".join(options.words))
