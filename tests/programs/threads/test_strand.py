"""A strand and its caller take turns, with the native library and without it."""

import time

import pytest

from happysim.programs.threads import strand


@pytest.mark.parametrize("turn", [strand._new_turn, strand._Turn], ids=["default", "python"])
def test_the_caller_waits_for_a_pause_however_late_it_comes(turn, monkeypatch):
    monkeypatch.setattr(strand, "_new_turn", turn)
    monkeypatch.setattr(strand, "_POLL_SECONDS", 0.001)
    order = []

    def body():
        for seconds in (0, 0.005, 0):
            time.sleep(seconds)
            order.append("body")
            thread.pause()

    thread = strand.Strand(body)
    for _ in range(3):
        thread.resume()
        order.append("caller")
    thread.close()
    assert order == ["body", "caller"] * 3
    assert thread.is_done
