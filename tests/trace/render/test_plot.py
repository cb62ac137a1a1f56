"""What a plot draws where. The axes record their calls, so that matplotlib is not needed."""

from __future__ import annotations

import sys
from dataclasses import replace
from math import isnan
from pathlib import Path
from unittest.mock import MagicMock, Mock

import pytest

from happysim import Kind
from happysim.search.schedule import follow
from happysim.trace.render.plot import (
    PlotError,
    _above,
    _draw,
    _draw_ending,
    _Row,
    _rows,
    _short,
    plot,
)
from happysim.trace.render.timeline import Lane, Message, Moment, Timeline
from tests.sim.models import ticking

EMPTY = Timeline([Lane("a"), Lane("b")], [], [], 1.0, (0.9, 1), None)


def drawn(timeline):
    axes = Mock()
    _draw(axes, timeline)
    return axes


def calls(method, *options):
    return [(*call.args, *map(call.kwargs.get, options)) for call in method.call_args_list]


def ending(wrong, timeline=EMPTY):
    axes = Mock()
    run = replace(follow(ticking(), []), wrong=wrong)
    return _draw_ending(axes, timeline, run, "reached"), axes


def test_lanes_spans_marks_and_messages_are_where_the_timeline_has_them():
    moments = [Moment(0.1, Kind.FIRE, "tick"), Moment(0.5, Kind.PAUSE, "pause")]
    lanes = [Lane("a", down=[(0.2, 0.3)]), Lane("b$", paused=[(0.5, 0.6)], moments=moments)]
    axes = drawn(Timeline(lanes, [Message(0.1, 1, 0.4, 0, "Ping()")], [], 1.0, (0.5, 1), None))
    lines = [(0, 0, 1.0, 1), (0, 0.2, 0.3, 3), (1, 0, 1.0, 1), (1, 0.5, 0.6, 4)]
    assert calls(axes.hlines, "zorder") == lines
    assert calls(axes.scatter, "label") == [
        ((0.1,), (1,), "timer"),
        ((0.5,), (1,), "other fault or recovery"),
        ([0.4], [0], None),
    ]
    plots = calls(axes.plot, "label")
    assert [label for *_, label in plots] == ["down", "paused", None, "message (dot: delivery)"]
    times, heights, _ = plots[2]
    assert (times[:2], heights[:2], isnan(times[2])) == ([0.1, 0.4], [1, 0], True)
    assert calls(axes.text, "va") == [
        (0.4, pytest.approx(0.14), "Ping", "top"),
        (0.5, pytest.approx(0.86), "pause", "bottom"),
        (0.1, pytest.approx(0.86), "tick", "bottom"),
    ]
    assert all("bbox" in call.kwargs for call in axes.text.call_args_list)
    assert calls(axes.set_yticks) == [(range(2), ["a", r"b\$"])]
    assert calls(axes.set_ylim) == [(1.5, -0.5)]


def test_a_plot_without_events_has_no_legend():
    axes = drawn(EMPTY)
    assert calls(axes.plot, "label") == [([], [], None)]
    assert not axes.scatter.called


@pytest.mark.parametrize(("count", "width"), [(299, 0.8), (300, 0.25)])
def test_many_messages_are_drawn_thin(count, width):
    axes = drawn(replace(EMPTY, messages=[Message(0, 0, 0.5, 1, "Ping()")] * count))
    assert axes.plot.call_args.kwargs["linewidth"] == width


def test_a_crowded_label_loses_its_arguments_or_yields_to_a_fault():
    moments = [Moment(0.45, Kind.ACT, "go(far=True)"), Moment(0.5, Kind.FIRE, "tick")]
    lane = Lane("a", moments=[*moments, Moment(0.5, Kind.CRASH, "crash")])
    texts = calls(drawn(replace(EMPTY, lanes=[lane])).text)
    assert [(time, text) for time, _, text in texts] == [(0.5, "crash"), (0.45, "go")]


def test_a_label_takes_a_letter_more_than_its_text_and_turns_at_the_edge():
    row = _Row(1000)  # A label of 9 letters is 58 wide.
    times = 100, 157, 43, 159, 41, 943, 830, 941
    sides = ["left", None, None, "left", "left", "right", None, None]
    assert [row.place(time, "123456789") for time in times] == sides
    assert _Row(1000).place(941, "123456789") == "left"


def test_network_faults_that_overlap_are_stacked_in_six_rows_at_most():
    two = replace(EMPTY, environment=[(0.5, "cut"), (0.5, "clog"), (1.0, "heal")])
    axes = drawn(two)
    assert calls(axes.axvline) == [(0.5,), (0.5,), (1.0,)]
    assert calls(axes.text, "ha") == [
        (0.5, -0.45, "cut", "left"),
        (0.5, pytest.approx(-0.69), "clog", "left"),
        (1.0, -0.45, "heal", "right"),
    ]
    assert all("bbox" in call.kwargs for call in axes.text.call_args_list)
    assert calls(axes.set_ylim) == [(1.5, pytest.approx(-0.98))]
    many = replace(EMPTY, environment=[(0.5, "cut")] * 7)
    assert (_rows(many), len(_above(many))) == (6, 6)


def test_a_label_has_at_most_sixty_letters():
    assert [_short("a" * 60), _short("a" * 61)] == ["a" * 60, "a" * 57 + "..."]


@pytest.mark.parametrize(
    ("wrong", "reason"),
    [
        (None, ""),
        ("", ""),
        ("one\ntwo", "reached: one ..."),
        ("a" * 141, "reached: " + "a" * 141),
        ("a" * 142, "reached: " + "a" * 141 + " ..."),
    ],
    ids=range(5),
)
def test_the_reason_is_one_short_line(wrong, reason):
    text, axes = ending(wrong)
    assert text == reason
    assert calls(axes.axvline, "color") == [(0.9, "tab:green")] * (wrong is not None)


def test_the_end_is_a_ring_on_its_lane_or_a_shaded_cycle():
    _, ringed = ending("")
    assert calls(ringed.scatter, "label", "clip_on") == [
        ([0.9], [1], "reached by this step", False)
    ]
    _, cycling = ending("", replace(EMPTY, cycle_from=0.4))
    assert (calls(cycling.axvspan), calls(cycling.scatter)) == ([(0.4, 0.9)], [])
    _, of_network = ending("", replace(EMPTY, last=(0.9, None)))
    assert (calls(of_network.axvspan), calls(of_network.scatter)) == ([], [])


@pytest.mark.parametrize(("name", "handles"), [("p.svg", ["a mark"]), ("p.png", [])])
def test_a_figure_is_titled_saved_without_a_date_and_always_closed(
    monkeypatch, tmp_path, name, handles
):
    monkeypatch.chdir(tmp_path)
    matplotlib, figure, axes = MagicMock(), Mock(), Mock()
    monkeypatch.setitem(sys.modules, "matplotlib", matplotlib)
    matplotlib.pyplot.subplots.return_value = figure, axes
    axes.get_legend_handles_labels.return_value = handles, handles
    run = replace(follow(ticking(), ["fire source next"]), wrong="too soon")
    plot(run, Path(name), title="ticks")
    assert calls(matplotlib.use) == [("Agg",)]
    assert calls(matplotlib.pyplot.subplots, "figsize") == [((12, pytest.approx(2.8)),)]
    assert calls(figure.suptitle) == [("ticks",)]
    assert calls(axes.set_title) == [("broken: too soon",)]
    assert calls(axes.set_xticks) == [((0, 1), ("0", "1"))]
    assert calls(axes.set_xlabel) == [("steps",)]
    assert (axes.hlines.call_count, figure.legend.called) == (2, bool(handles))
    assert figure.savefig.call_args.kwargs["metadata"].get("Date", "") == (None if handles else "")
    figure.savefig.side_effect = OSError("no room")
    with pytest.raises(PlotError, match=f"^{name}: cannot be drawn: no room$"):
        plot(run, Path(name))
    assert calls(matplotlib.pyplot.close) == [(figure,)] * 2
