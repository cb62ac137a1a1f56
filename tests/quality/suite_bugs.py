"""The planted bugs that `tests/suites` shows the suites to catch."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial
from itertools import chain, zip_longest

from happysim import Node, suites
from tests.quality.bugs import variants
from tests.suites import test_failure_detectors as detectors
from tests.suites import test_lock as lock
from tests.suites import test_own_crdts as crdts
from tests.suites import test_paxos_and_election as paxos
from tests.suites import test_raft as raft
from tests.suites import test_replication as replication
from tests.suites import test_stores as stores
from tests.suites import test_stuck as stuck
from tests.support import own_crdts, raft_variants

Make = Callable[[], suites.Suite]


def _bugs(suite: str, kinds: Iterable[type], **options: object) -> dict[str, Make]:
    make = getattr(suites, suite)
    return {
        f"{suite}/{kind.__name__}": partial(make, kind, **options)
        if suite != "election" or issubclass(kind, Node)
        else partial(make, strategy=kind())
        for kind in kinds
    }


def _by_suite() -> list[dict[str, Make]]:
    rafts = raft.ErasesVote, raft.NeedsTwoVotes, raft.KeepsItsTermToItself, raft.reads.TrustsItself
    leases = raft.VotesAtOnceAfterRestart, raft.ResumesLeaseAfterTransfer
    multi = paxos.PostponesItsResignation, paxos.AlignsLogsAtTheirEnds
    elections = variants(paxos.election, paxos.election_regressions).values()
    chains = (
        e for name, e in replication.CHAINS.items() if name not in replication.BEYOND_THE_SUITE
    )
    is_store = {each: issubclass(each, stores.CRDTStore) for each in stores.VARIANTS.values()}
    counting = [own_crdts.SignedCounter.increment, own_crdts.SignedCounter.decrement]
    tagged = {"updates": crdts.ADD_REMOVE, "state": own_crdts.TaggedSet.state}
    return [
        _bugs("raft", [*raft_variants.BUGGY, *rafts, stuck.WaitsAfterARestart])
        | _bugs("raft", leases, lease_reads=True),
        _bugs("paxos", variants(paxos.paxos, paxos.paxos_regressions).values()),
        _bugs("multi_paxos", [*variants(paxos.multi, paxos.multi_regressions).values(), *multi]),
        _bugs("flexible_paxos", variants(paxos.flexible).values()),
        _bugs("election", [*elections, paxos.SendsNoHeartbeats])
        | {"election/Impatient": partial(suites.election, strategy=paxos.Impatient(0.5))},
        _bugs("lock", [*variants(lock.replicated, lock.single).values(), lock.OnlySaysRenewed]),
        _bugs("chain", chains),
        _bugs("primary_backup", [*replication.BACKUPS.values(), replication.SealsOnlyItsOffset]),
        _bugs("swim", detectors.MEMBERS.values()),
        _bugs("phi_accrual", [*detectors.DETECTORS.values(), detectors.UsesNaturalLogarithms]),
        _bugs("crdt_store", filter(is_store.get, is_store)),
        _bugs("multi_leader", (each for each in is_store if not is_store[each])),
        _bugs("state_crdt", [own_crdts.SignedCounter], updates=counting, **crdts.SMALL)
        | _bugs("state_crdt", [own_crdts.SetWithoutTombstones], **tagged, **crdts.SMALL)
        | _bugs("op_crdt", [own_crdts.IndexedText], updates=crdts.insert, operations=2),
    ]


# By `suite/Class`: a function that returns the suite with that bug. The suites take turns, so that
# any prefix is a sample of all.
BUGS: dict[str, Make] = dict(filter(None, chain(*zip_longest(*(e.items() for e in _by_suite())))))


def scenarios_named_for(bug: str) -> set[str]:
    """Return the scenarios that the tests try first for a class with the name of `bug`."""
    tables = [each.LIKELY for each in (detectors, lock, paxos, raft, stores)]
    tables += [replication.LIKELY_IN_CHAIN, replication.LIKELY_IN_BACKUP]
    return {
        member.partition("[")[2].removesuffix("]")
        for table in tables
        for name, member in table.items()
        if name.rpartition(".")[2] == bug.partition("/")[2]
    }
