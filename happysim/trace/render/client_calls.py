"""Lists what a step added to the history, in the terms that a consistency checker's message has."""

from __future__ import annotations

from collections.abc import Iterator

from happysim.worlds.world import World


def call_notes(before: World, after: World) -> Iterator[str]:
    """Yield a note for each call that was invoked, completed or given up between two states.

    The calls of client scripts are left out, because each of their events is a row.
    """
    if before.history_number == after.history_number:
        return
    new_lanes = (
        dict(after.possible_history.lanes).keys() - dict(before.possible_history.lanes).keys()
    )
    # A call that is given up moves to a lane of its own, such as `c1~1`.
    giving_up = {lane.partition("~")[0] for lane in new_lanes if "~" in lane}
    for lane, calls in sorted(after.possible_history.lanes, key=lambda pair: "~" not in pair[0]):
        client, is_given_up, _ = lane.partition("~")
        if client in after.script_calls:
            continue
        earlier = before.possible_history.of(lane)
        if lane in giving_up:
            earlier = tuple(call for call in earlier if call.done)
        for index in range(max(len(earlier) - 1, 0), len(calls)):
            call, is_new = calls[index], index >= len(earlier)
            name = f"{lane}[{index}]"
            if is_new and call.done:
                yield f"invokes and completes {name} {call}"
            elif is_new and is_given_up:
                invoked_as = f"{client}[{dict(call.after).get(client, -1) + 1}]"
                yield f"gives up {invoked_as} {call.operation!r} (now {name})"
            elif is_new:
                yield f"invokes {name} {call.operation!r}"
            elif call.done and not earlier[index].done:
                yield f"completes {name} {call}"
