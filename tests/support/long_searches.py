"""The searches in properties/, and the cases of tests, that `make test` leaves to `make soak`.

The searches are marked here because the files in properties/ must load without pytest.
"""

from collections import defaultdict
from zlib import crc32

import pytest

from happysim.front.plugin.property_items import PropertyItem
from properties.flexible_paxos import safety as flexible_paxos
from properties.multi_paxos import safety as multi_paxos
from properties.primary_backup import safety as primary_backup
from properties.raft.changes_under_load import counts_are_linearizable
from properties.raft.partial_sends import raft_elects_one_leader

# Each is a larger or second configuration of a scenario that `make test` still searches.
_LONG = (
    flexible_paxos.safety_of_two_slots,
    multi_paxos.open_slots_are_replicated,
    raft_elects_one_leader,
    primary_backup.on_three_servers,
    counts_are_linearizable,
)


def mark(items: list[pytest.Item]) -> None:
    """Mark as slow every property that shares one of these searches, except for planted bugs."""
    scenarios = [each.scenario for each in _LONG]
    for item in items:
        is_correct = isinstance(item, PropertyItem) and not item.prop.must_break
        if is_correct and item.prop.scenario in scenarios:
            item.add_marker(pytest.mark.slow)


def thin(items: list[pytest.Item]) -> None:
    """Mark as slow all but a third of the cases of each test with the mark `thinned`."""
    by_test: dict[str, list[pytest.Item]] = defaultdict(list)
    for item in items:
        if item.get_closest_marker("thinned") and not item.get_closest_marker("slow"):
            by_test[item.nodeid.partition("[")[0]].append(item)
    for cases in by_test.values():
        # By a checksum, because every third case would have the same value of some parameter.
        cases.sort(key=lambda item: crc32(item.nodeid.encode()))
        for item in cases[-(-len(cases) // 3) :]:
            item.add_marker(pytest.mark.slow)
