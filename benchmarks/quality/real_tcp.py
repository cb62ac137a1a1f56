"""Checks the orders of events on real loopback sockets against `tcp()`. It needs Linux.

    python -m benchmarks.quality.real_tcp [--runs 1000] [--style "one dials"]

Two processes send, read, reply, close, reset and reconnect, and die by SIGKILL. Each closes
a socket at its first error. For each way of using sockets, this prints how many distinct orders
`tcp()` allows, and the shortest of each kind that needs more faults than were injected. `ordered()`
is the control: it must reject the late messages.

The exit code is 1 if `tcp()` forbids an order of the style "one dials". The other styles measure
known limits, of which `tests/oracles/test_real_sockets.py` has an example each.
"""

from __future__ import annotations

import argparse
import sys

from benchmarks.harness.arguments import parse
from benchmarks.quality.sockets.real_sockets import (
    STYLES,
    Ends,
    Match,
    compare,
    has_message_of_the_dead,
    has_overtaken_message,
)
from benchmarks.quality.sockets.recorded_events import Event, ordered_allows


def measure(style: str, runs: int) -> int:
    """Print the results of `runs` seeds in `style`, and return how many orders are forbidden."""
    with Ends() as ends:
        orders = {ends.random_run(style, seed): seed for seed in range(runs)}
    of_dead = set(filter(has_message_of_the_dead, orders))
    overtaken = set(filter(has_overtaken_message, orders))
    print(f"{style}: {runs} runs, {len(orders)} distinct orders")
    print(f"{len(of_dead | overtaken):6} with a late message")
    print(f"{len(of_dead):6}   after its sender was killed")
    print(f"{len(overtaken):6}   after a later message")
    print(f"{sum(not ordered_allows(events) for events in orders):6} rejected by ordered()")
    found: dict[Match, list[tuple[int, int, tuple[Event, ...]]]] = {match: [] for match in Match}
    for events, seed in orders.items():
        match, length = compare(events, style)
        found[match].append((length, seed, events[:length]))
    for match, examples in found.items():
        print(f"{len(examples):6} {match.value}")
        if examples and match is not Match.EXACT:
            _, seed, events = min(examples)
            print(f"         seed {seed}: {'; '.join(map(str, events))}")
    return len(found[Match.FORBIDDEN])


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--runs", type=int, default=1000, help="for each style")
    parser.add_argument("--style", choices=STYLES, action="append")
    options = parse(parser, small="--runs 3")
    forbidden = {style: measure(style, options.runs) for style in options.style or STYLES}
    return 1 if forbidden.get("one dials") else 0


if __name__ == "__main__":
    sys.exit(main())
