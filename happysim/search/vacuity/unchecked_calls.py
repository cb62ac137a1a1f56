"""Notes on the calls that are in a history, but whose outcome its checker cannot reject."""

from __future__ import annotations

from collections.abc import Iterator

from happysim.model.client_role import Role
from happysim.model.note import Note, assumption
from happysim.spec.property import Property
from happysim.spec.property_marks import ReadsCalls
from happysim.worlds.tables.tables import Tables


def unchecked_calls(prop: Property, calls: ReadsCalls, tables: Tables) -> Iterator[Note]:
    """Yield a note for the remote methods that may raise an exception in the place of a result."""
    from happysim.spec.remote_operations import is_read  # noqa: PLC0415 - few need it

    # Any other client decides by `host.complete` what an exception means.
    if not (tables.clients.named(Role.SCRIPT, Role.DECLARED) or tables.has_programs):
        return
    for method, errors in _unchecked_errors(calls, tables).items():
        operation = calls.operations[method]
        result = "None" if is_read(operation) else "False"
        call = f"{'an' if method[0] in 'aeiou' else 'a'} `{method}`"
        limit = f"{call} that raises {' or '.join(errors)} is not checked"
        remedy = f"if that stands for {result}, return {result}"
        yield assumption(f"{limit}; {remedy}", f"{limit} ({remedy})", prop.name)


def _unchecked_errors(calls: ReadsCalls, tables: Tables) -> dict[str, list[str]]:
    """Return the names of those exceptions by method. An override may declare its own."""
    from happysim.spec.remote_operations import unchecked_errors  # noqa: PLC0415 - few need it

    declared: dict[str, list[type]] = {}
    for version in (version for node in tables.nodes for version in (node, *node.upgrades)):
        for method, raises in version.kind.happysim_raises.items():
            if method in calls.operations:
                declared.setdefault(method, []).extend(raises)
    found = {}
    for method, kinds in declared.items():
        if errors := unchecked_errors(dict.fromkeys(kinds), calls.operations[method]):
            found[method] = errors
    return found
