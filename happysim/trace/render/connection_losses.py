"""Describes the messages that a step loses because a connection of `tcp()` has ended."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from happysim.model.choice import Choice
from happysim.model.foreign import Foreign
from happysim.model.message_class import message_class
from happysim.model.tcp.connections import Status
from happysim.model.tcp.notices import is_notice
from happysim.trace.render.dict_messages import short_dict_name
from happysim.worlds.schedule_steps import schedule_step
from happysim.worlds.world import World


def connection_losses(before: World, choice: Choice, after: World) -> Iterator[str]:
    """Yield notes on the messages that `choice` leaves unread, or sends on an ended connection."""
    tables = before.tables
    slot = tables.slot_of.get(choice.node)
    if not tables.tracks_connections or slot is None or before.cells[slot] == after.cells[slot]:
        return
    unread = Counter(tables.in_flight(before.cells)) - Counter(tables.in_flight(after.cells))
    source = tables.slot_of.get(choice.source, -1)
    unread[tables.envelopes.with_text(source, slot, choice.what)] -= 1
    lost = [tables.envelopes.values[number] for number in unread.elements()]
    classes = [_name_of(envelope.text) for envelope in lost if not is_notice(envelope.message)]
    if classes:
        yield f"loses {', '.join(dict.fromkeys(classes))}"

    pairs = tables.states[slot].values[before.state_number(slot)].network or ()
    statuses = {connection.status for _, pair in pairs for connection in pair.connections}
    if statuses - {Status.OPEN}:
        for peer in schedule_step(before, after, choice, slot).unreached:
            yield f"its message to {peer} is lost"


def _name_of(text: str) -> str:
    name = short_dict_name(text) or message_class(text)
    return "raw data" if name in (Foreign.__name__, "tuple") else name
