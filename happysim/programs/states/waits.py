"""Facts about a program's pending events, for the `pauses` fault and for real servers."""

from __future__ import annotations

from types import FrameType
from typing import Any, NamedTuple

from happysim.programs.clock import CLOCK_WORDS, EXACTLY
from happysim.programs.frames import frames_of, package_of
from happysim.programs.net.server_link import ServerEndpoint, peers_of
from happysim.programs.packets import End, Peers
from happysim.programs.threads.thread import ProgramThread


class Waits(NamedTuple):
    """What an idle program is waiting for, as needed to inject pauses and order server replies.

    `threads` and `of_driver` have one entry for each pending event.
    """

    # The title of the thread that the event wakes, or "".
    threads: tuple[str, ...] = ()
    # Whether the event is the timeout of a database driver that waits for a server.
    of_driver: tuple[bool, ...] = ()
    # Whether nothing can reach the program but one connection to a server.
    has_one_source: bool = False
    # Whether the program has several threads or tasks, so that one of them can stall alone.
    is_concurrent: bool = False
    # Whether its code may read a clock, and so notice a pause.
    reads_clock: bool = False
    # The connections to servers on which the `drops` fault loses nothing.
    spared: frozenset[End] = frozenset()
    # The server's ends of the connections whose next request is served before any other event.
    prompt: frozenset[End] = frozenset()
    # The program's connections to servers, including those that it no longer references.
    peers: Peers = ()


def waits_of(loop: Any, keys: list[int]) -> Waits:
    """Summarize what the program of `loop` waits for. `keys` identify its pending events."""
    drivers = {name for each in loop.config.servers.values() for name in each.kind.drivers}
    ends = loop.network.ends.values()
    links = [each for each in ends if isinstance(each, ServerEndpoint)]
    is_owed = any(each.is_owed for each in links)
    pending = [loop.pending[key] for key in keys]
    sources = len(loop.network.bound) + len(ends) - sum(not each.expects_data for each in links)
    return Waits(
        tuple(held.title if type(held) is ProgramThread else "" for _, held in pending),
        tuple(
            is_owed and what.least > 0 and _is_in_driver(held, drivers) for what, held in pending
        ),
        sources == 1,
        len(loop.threads.all) > 1 or sum(not each.done() for each in loop.tasks) > 1,
        loop.clock.precision == EXACTLY or not CLOCK_WORDS.isdisjoint(loop.words),
        frozenset(each.far.other for each in links if each.is_spared or each.is_prompt),
        frozenset(each.far for each in links if each.is_prompt),
        peers_of(loop.network),
    )


def _is_in_driver(held: Any, drivers: set[str]) -> bool:
    frames: list[FrameType] = []
    if type(held) is ProgramThread:
        frames = held.strand.frames()
        # A driver may also sleep, as between two attempts to take a lock.
        if any(each.f_code.co_qualname == "ThreadScheduler.sleep" for each in frames):
            return False
    if type(held) is list:
        for handle in held:
            # The callback of `asyncio.timeout`, and of its backport, is a method.
            task = getattr(getattr(handle._callback, "__self__", None), "_task", None)
            frames += [] if task is None else frames_of(task)
    return not drivers.isdisjoint(map(package_of, frames))
