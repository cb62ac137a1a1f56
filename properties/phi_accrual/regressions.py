"""Regression scenarios for phi accrual detectors: scripted runs with late messages."""

from __future__ import annotations

from happysim import PhiAccrualDetector, World, always
from properties.phi_accrual.safety import Process, Watcher
from properties.support.scripted_runs import ScriptedRun, play, scripted, scripted_world


@scripted
def heartbeats_are_quicker_than_expected(window: int = 3) -> ScriptedRun:
    """Heartbeats come every second instead of every ten, and then stop for three seconds."""
    watcher = Watcher("watcher", detector=PhiAccrualDetector(first_interval=10, window=window))
    plot = "act process; process > watcher; lose;" * 4 + "act watcher;" * 3
    return play(scripted_world(Process("process", 4), watcher), plot)


@always(heartbeats_are_quicker_than_expected)
def only_the_newest_intervals_count(world: World) -> bool:
    watcher = world["watcher"]
    return bool(watcher.detector.is_available(watcher.now) == (watcher.now - watcher.newest < 2))
