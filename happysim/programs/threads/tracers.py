"""Lets coverage.py trace the threads of a program without becoming a part of that program."""

from __future__ import annotations

import sys
import threading


def locks_of_tracers() -> list[object]:
    """Return the locks that coverage.py takes from C, where no frame shows whose they are."""
    kind = getattr(sys.modules.get("coverage.collector"), "Collector", None)
    collectors = getattr(kind, "_collectors", ())
    return [getattr(collector, "data_lock", None) for collector in collectors]


def start_tracer() -> None:
    """Install the function of `threading.settrace` in this thread. Call it outside the sandbox."""
    if (tracer := threading.gettrace()) is None:
        return
    active = vars(threading)["_active"]
    known = set(active)
    sys.settrace(tracer)
    _first_call()
    # If the tracer asks for the current thread, `threading` registers a dummy that never ends.
    if threading.get_ident() not in known:
        active.pop(threading.get_ident(), None)


def _first_call() -> None:
    """Do nothing. coverage.py sets itself up in the first call that it sees."""
