"""Confirms a counterexample by repeating it on new instances of programs and external nodes."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from happysim.errors import NotReproduced
from happysim.model.choice import OF_HANDLERS, Choice
from happysim.model.external_control import RepliesDiffer
from happysim.worlds.step_lookup import find, find_uncached, is_skipped, run_again
from happysim.worlds.world import World


def confirm(
    world: World,
    schedule: Iterable[Choice],
    before_replay: Callable[[World, World], None] | None = None,
) -> None:
    """Repeat `schedule` on new instances of the programs and external nodes, without caches.

    If there are programs, `before_replay` is called with the worlds before and after the last step.
    Raises `WrongMerge` or `DeterminismError` if the new instances behave differently.
    """
    schedule = tuple(schedule)
    if world.tables.externals:
        _confirm_externals(world, schedule)
    if world.tables.programs is None:
        return
    before = world
    with world.tables.using_up(True), world.tables.programs.confirming():
        for choice in [each for each in schedule if not is_skipped(each, world)]:
            found = find_uncached(world, choice)
            if found is None:
                raise NotReproduced.of("its property")
            if getattr(found[2], "raised", None) is None:
                before, world = world, world.take(*found)
        if before_replay is not None:
            before_replay(before, world)


def confirm_simulated_externals(world: World, has_failed_again: bool) -> None:
    """Test the external nodes of `world` on new processes, after a failed run has been repeated.

    Raises `RepliesDiffer` if one replies differently, or unless the run `has_failed_again`.
    """
    controls = list(world.tables.externals.values())
    for control in controls:
        control.repeat()
    if controls and not has_failed_again:
        raise RepliesDiffer(
            "a node is not deterministic: a failed simulated run passed when it was repeated. "
            "An external node must forget everything at `start`, and ask the checker for the time "
            "and for random choices",
            command=controls[0].command,
        )


def _confirm_externals(world: World, schedule: Iterable[Choice]) -> None:
    controls = world.tables.externals
    exchanges: dict[int, list[object]] = {slot: [] for slot in controls}
    with world.tables.using_up(True):
        for wanted in [each for each in schedule if not is_skipped(each, world)]:
            found = find(world, wanted)
            if found is None:
                raise NotReproduced.of("its property")
            choice, slot, move = found
            if slot in controls and choice.kind in OF_HANDLERS:
                with controls[slot].recording() as recorded:
                    run_again(world, slot, choice)
                exchanges[slot] += recorded.get(choice.choosing, ())
            if getattr(move, "raised", None) is None:
                world = world.take(*found)
    for slot, control in controls.items():
        control.confirm(exchanges[slot])
