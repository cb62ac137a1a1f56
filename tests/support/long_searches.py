"""The searches in properties/ that `make test` leaves to `make soak`.

They are marked here because the files in properties/ must load without pytest.
"""

import pytest

from happysim.front.plugin.property_items import PropertyItem
from properties import (
    crdt,
    flexible_paxos,
    multi_leader,
    multi_paxos,
    partial_sends,
    paxos_in_turmoil,
    primary_backup,
    raft_in_turmoil,
)

# Each is a larger or second configuration of a scenario that `make test` still searches.
_LONG = (
    crdt.three_increments_count_three_in_order,
    flexible_paxos.every_theorem_of_two_slots,
    multi_leader.one_of_two_writes_stays,
    multi_paxos.open_slots_are_replicated,
    partial_sends.raft_elects_one_leader,
    paxos_in_turmoil.said_among_four,
    primary_backup.on_three_servers,
    raft_in_turmoil.true_with_snapshots,
)


def mark(items: list[pytest.Item]) -> None:
    """Mark as slow every property that shares one of these searches, except for planted bugs."""
    scenarios = [each.scenario for each in _LONG]
    for item in items:
        is_correct = isinstance(item, PropertyItem) and not item.prop.must_break
        if is_correct and item.prop.scenario in scenarios:
            item.add_marker(pytest.mark.slow)
