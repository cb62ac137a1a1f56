"""How far an enabled choice is from a saved step."""

from __future__ import annotations

import pytest

from happysim import Choice
from happysim.trace.divergence.similarity import Matcher, SavedStep, action_of

PUT = "deliver a -> b Put(key=1)"


def action(text, events=None):
    return action_of(Choice.parse(text), events)


def matcher(*texts, events=None, is_stale=False):
    steps = [SavedStep(Choice.parse(text), action(text, events), is_stale) for text in texts]
    return Matcher(steps, ("a", "b", "c"))


@pytest.mark.parametrize(
    ("saved", "enabled", "distance"),
    [
        (PUT, PUT, 0),
        (PUT, f"{PUT} reading 5", 0),
        (PUT, f"{PUT} choosing 5", 10),
        (PUT, "deliver c -> b Put(key=1)", 10),
        ("deliver gone -> b Put(key=1)", PUT, 0),
        ("deliver a -> gone Put(key=1)", PUT, 0),
        (PUT, "deliver a -> b Put(key=1, more=2)", 1),
        # Of three words and two pairs, a word and a pair are lost.
        (PUT, "deliver a -> b Put(key=2)", 1 + 60 * 2 // 5),
        ("invoke c -> a Get()", "invoke c -> b Get()", 1 + 60 * 2 // 3),
        ("partition a | b", "partition b | a", 1 + 60 // 3),
        ("crash a", "crash a losing 1", None),
        ("invoke c -> a Get()", "invoke c -> a Put()", None),
        (PUT, "deliver a -> c Put(key=1)", None),
        (PUT, "deliver a -> b Get(key=1)", None),
        ("fire a go", "act a go", None),
        (PUT, f"{PUT} crashing at sync 1", None),
    ],
)
def test_the_distance_is_the_sum_of_what_differs(saved, enabled, distance):
    assert matcher(saved).distance(0, action(enabled)) == distance


def test_a_name_that_no_longer_exists_matches_any():
    assert matcher("fire a old", is_stale=True).distance(0, action("fire a new")) == 61


def test_a_program_s_event_is_compared_by_its_text_and_then_by_its_position():
    saved = matcher("fire p step choosing 'old'", events=("x", "old"))

    def distance(picks, *events):
        return saved.distance(0, action(f"fire p step choosing {picks}", events))

    assert distance("'old'", "old", "x") == 0
    assert distance("'new'", "x", "new") == 61
    assert distance("'new'", "new", "x") == 65
    assert distance("'old', 3", "x", "old") == 10


def test_a_choice_fits_the_saved_step_that_is_nearest():
    saved = matcher(PUT, "deliver a -> b Put(key=2)", "fire a tick")
    enabled = action("deliver a -> b Put(key=2, more=3)")
    assert [saved.fits_another_better(index, enabled) for index in range(3)] == [True, False, True]
