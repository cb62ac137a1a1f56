"""Says what a search over sets of local states has covered."""

from __future__ import annotations

from happysim.content.plain_text import count_of
from happysim.model.note import Note, info
from happysim.search.state_sets.local_graph import LocalGraph


def covered_faults(graph: LocalGraph) -> list[str]:
    """Return the budgets of the faults that `graph` has, or that the delay of messages covers."""
    tables, names = graph.tables, set(graph.faults)
    if len(tables.nodes) > 1:
        names |= {"cuts", "mends"}
    if tables.fault_budgets.splits:
        names |= {"partitions", "heals"}
    if graph.messages:
        names.add("drops")
    if graph.messages and tables.network.kind != "duplicating":
        names.add("duplicates")
    return sorted(name for name in names if getattr(tables.faults, name))


def coverage_note(graph: LocalGraph) -> Note:
    """Return the note that says what a proof over `graph` covers."""
    text = (
        f"the sets cover all reachable combinations of {graph.local_states:,} local states, "
        f"with any order, delay and loss of {count_of(graph.messages, 'distinct message')}"
    )
    if faults := covered_faults(graph):
        text += f"; faults covered: {', '.join(faults)}"
    return info(text)
