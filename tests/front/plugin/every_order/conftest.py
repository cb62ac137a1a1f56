"""An import during a run concerns only the programs of the same test module."""

import threading

import pytest

from tests.support.isolations import own_isolations

__all__ = ["own_isolations"]


@pytest.fixture(autouse=True)
def waiting_threads_ended():
    """End the threads that an inner session has left waiting, which would cost later proofs."""
    older = set(threading.enumerate())
    yield
    for thread in set(threading.enumerate()) - older:
        event = getattr(getattr(thread, "_target", None), "__self__", None)
        if isinstance(event, threading.Event):
            event.set()
            thread.join()
