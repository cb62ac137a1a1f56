"""An abridged row loses its least informative parts first."""

from __future__ import annotations

from dataclasses import replace

import pytest

from happysim import Choice, Kind
from happysim.trace.render.captions import Caption
from happysim.trace.render.shortening import abridged


def caption(event="fire", *notes, **fields):
    return replace(Caption(1, Choice(Kind.FIRE), event, "", notes, (), (), False), **fields)


def events(room, *captions):
    return [row.event for row in abridged(captions, room, "~")]


@pytest.mark.parametrize(
    ("room", "shown"),
    [
        (35, "Put(key=1, to=None, at=T+1.5, by=7)"),
        (34, "Put(key=1, to=None, at=T+1.5, ~)"),
        (31, "Put(key=1, to=None, ~)"),
        (5, "Put(key=1, to=None, ~)"),
    ],
)
def test_constant_fields_go_first_and_then_times_but_a_rare_none_stays(room, shown):
    others = caption("Put(key=2, by=7)"), caption("Put(key=3, by=7)")
    assert events(room, caption("Put(key=1, to=None, at=T+1.5, by=7)"), *others)[0] == shown


def test_a_field_is_constant_from_its_third_occurrence():
    put = caption("Put(by=7)")
    assert events(5, put, put) == ["Put(by=7)"] * 2
    assert events(5, put, put, caption("fire", "last: Put(by=7)")) == ["Put(~)", "Put(~)", "fire"]


def test_a_suffix_takes_room_and_a_whole_caption_stays():
    put = caption("Put(to=None)")
    captions = put, replace(put, suffix="!"), replace(put, suffix="!", is_whole=True)
    assert events(12, *captions) == ["Put(to=None)", "Put(~)", "Put(to=None)"]


@pytest.mark.parametrize(
    ("event", "room", "shown"),
    [
        ("A(B(C(sixteen  letters)))", 27, "A(B(C(~)))"),
        ("A(B(C(sixteen  letters)))!", 28, "A(B(C(sixteen  letters)))!"),
        ("A(B(C(fifteen letters)))", 5, "A(B(C(fifteen letters)))"),
        ("A(B(more than sixteen letters))", 5, "A(B(more than sixteen letters))"),
        (":) A([{a: [sixteen  letters]}])", 5, ":) A([{a: [~]}])"),
    ],
)
def test_only_long_and_deeply_nested_values_are_left_out(event, room, shown):
    assert events(room, caption(event)) == [shown]


def test_read_fields_stay_first_and_then_come_rare_and_short_changes():
    long = "name = 'more than half of the row'"
    notes = "impl.term = 0.12345678", "tick set", "impl.clock = 0.12345678", long, "vote = 1"
    first, _ = abridged([caption("fire", *notes, kept=1), caption("fire", "clock = 2")], 40, "~")
    assert first.notes == (notes[0], "vote = 1", long, "clock = 0.123457", "tick set")


@pytest.mark.parametrize(("room", "shown"), [(16, "x = P(at=T+15)"), (15, "x = P(~)")])
def test_a_note_has_two_characters_less_room(room, shown):
    (row,) = abridged([caption("fire", "x = P(at=T+15)", "x = P(at=T+15)", kept=1)], room, "~")
    assert row.notes == (shown, shown)
