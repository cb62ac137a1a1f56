"""Interrupts a real run that takes too long.

Unlike the watchdog of a search, it leaves `SIGALRM` to the test, and reads no clock that the test
may have mocked.
"""

from __future__ import annotations

import _thread
import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager

# Hardly any program uses it, and by default it is ignored.
_SIGNAL = getattr(signal, "SIGURG", None)
# The test may catch the exception, or wait again while it cleans up.
_REPEAT_SECONDS = 1.0


@contextmanager
def interrupted_after(seconds: float, interrupt: Callable[[], object]) -> Iterator[None]:
    """Call `interrupt`, which raises, in the block once it has taken `seconds`.

    That takes a signal, so it does nothing on Windows, or outside the main thread.
    """
    if _SIGNAL is None or threading.current_thread() is not threading.main_thread():
        yield
        return
    main = threading.get_ident()
    running = _thread.allocate_lock()
    watching = _thread.allocate_lock()
    is_late = False

    def watch() -> None:
        nonlocal is_late
        while not running.acquire(timeout=_REPEAT_SECONDS if is_late else limit):
            is_late = True
            signal.pthread_kill(main, _SIGNAL)
        watching.release()

    limit = min(seconds, threading.TIMEOUT_MAX)
    running.acquire()
    watching.acquire()
    before = signal.signal(_SIGNAL, lambda *_: is_late and interrupt())
    # A test that looks for leaked threads does not see this one.
    _thread.start_new_thread(watch, ())
    try:
        yield
    finally:
        signal.signal(_SIGNAL, signal.SIG_DFL if before is None else before)
        running.release()
        watching.acquire()
