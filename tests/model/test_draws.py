"""Recorded draws and clock readings are parsed, and given back to those that asked for them."""

from __future__ import annotations

import pytest

from happysim.model.draws import TOKEN, Draw, drawing_text, draws_in, take_answer
from happysim.model.readings import FULL, Readings
from happysim.sandbox.virtual_system import FLOAT_OUTCOMES

SITE = "book.uniform#3fa2"


def test_each_kind_of_draw_has_a_text_from_which_it_is_parsed():
    half = Draw(SITE, FLOAT_OUTCOMES // 2, FLOAT_OUTCOMES)
    draws = Draw(SITE, 5, 6), Draw(SITE, 31, TOKEN), half
    text = f"{SITE} 5 of 6, {SITE} 0x1f, {SITE} 0.5"
    assert (drawing_text(draws), draws_in(text), draws_in("")) == (text, draws, ())
    assert (half.caller, half.function) == ("book", "uniform")


@pytest.mark.parametrize(
    ("value", "text"), [("6 of 6", "out of its range"), ("1.0", "out of its range"), ("x", "not a")]
)
def test_an_impossible_draw_is_rejected(value, text):
    with pytest.raises(ValueError, match=text):
        draws_in(f"{SITE} {value}")


def test_a_draw_gets_the_first_value_of_its_site_that_it_could_have_drawn():
    other = Draw("book.choice#0000", 0, 6)
    recorded = [other, Draw(SITE, 1, TOKEN), Draw(SITE, 3, 6), Draw(SITE, 2, 6)]
    outcomes = FLOAT_OUTCOMES, 3, 3, 4, TOKEN
    answers = [take_answer(recorded, Draw(SITE, 0, count)) for count in outcomes]
    assert (answers, recorded) == ([None, 2, None, 3, 1], [other])


def test_readings_are_taken_in_order_and_each_by_its_own_kind():
    readings = Readings((5, "full", "impl 7", 9))

    def take_others():
        return readings.take_time(False), readings.take_object_time()

    assert (readings.take(FULL), readings.has_object_time()) == (False, False)
    assert (take_others(), take_others()) == ((5, None), (None, None))
    assert (readings.take(FULL), readings.has_object_time()) == (True, True)
    assert (take_others(), take_others(), take_others()) == ((None, 7), (9, None), (None, None))
    assert (readings.take(FULL), readings.has_object_time()) == (False, False)


def test_under_a_timing_the_last_reading_answers_all_later_reads():
    readings = Readings((1, 2))
    assert [readings.take_time(has_timing=True) for _ in range(3)] == [1, 2, 2]
