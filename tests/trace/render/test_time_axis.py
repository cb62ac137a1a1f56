"""The time axis of a picture: order, room for what happens at once, and ticks that can be read."""

from __future__ import annotations

from itertools import pairwise

import pytest

from happysim.trace.render.time_axis import TimeAxis


def test_moments_close_together_are_kept_apart_and_in_order() -> None:
    axis = TimeAxis([0.0001, 0.0002, 0.0003, 5.0, 5.0001], is_timed=True)
    places = [axis.place(time) for time in axis.times]
    assert (places[0], round(places[-1], 9)) == (0.0, 1.0)
    # Five gaps share three quarters of the width; the rest goes by time.
    assert min(later - sooner for sooner, later in pairwise(places)) >= 0.15


def test_a_time_between_two_moments_is_placed_in_proportion() -> None:
    axis = TimeAxis([1.0, 3.0], is_timed=True)
    middle = (axis.place(1.0) + axis.place(3.0)) / 2
    assert axis.place(2.0) == pytest.approx(middle)
    assert axis.place(9.0) == axis.place(3.0)


def test_ticks_use_a_fitting_unit_and_have_distinct_labels() -> None:
    axis = TimeAxis([0.139215, 0.148758, 0.148858], is_timed=True)
    assert axis.label.startswith("milliseconds")
    assert [text for _, text in axis.ticks(0.05)] == ["0", "139.22", "148.76", "148.86"]


def test_ticks_keep_their_distance_and_name_the_end() -> None:
    ticks = TimeAxis(range(101), is_timed=False).ticks(0.06)
    assert ticks[-1][1] == "100"
    assert all(later - sooner >= 0.06 for (sooner, _), (later, _) in pairwise(ticks))


def test_ticks_may_be_exactly_their_distance_apart() -> None:
    ticks = TimeAxis(range(5), is_timed=False).ticks(0.25)
    assert [text for _, text in ticks] == ["0", "1", "2", "3", "4"]


def test_a_run_in_which_nothing_happens_has_an_axis() -> None:
    assert TimeAxis([], is_timed=True).ticks(0.1) == [(0.0, "0")]
