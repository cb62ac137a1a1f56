"""The text that explains a dead state, or the suspicion of one."""

from __future__ import annotations

from dataclasses import replace

import pytest

from happysim.spec.liveness.stall import Change, Repeat, SetTimer, Stall, Suspicion

BARE = Stall("", 8, 12_345, 61.0, (), (), (), (), (), (), depends_on_phase=False)
TIMERS = "Timers that are set:"


def counts(number):
    return tuple(Change(f"n.f{at}", "0", "1") for at in range(number))


def test_a_stall_lists_its_faults_fields_steps_and_timers():
    stall = replace(
        BARE,
        lasting=("c is down", "a -> b is cut"),
        depends_on_phase=True,
        settled=(Change("a.role", "'leader'", "'follower'"),),
        changing=(Change("a.term", "3", "4"),),
        repeats=(
            Repeat("fire a stand", (), False, "", ("Vote to b", "Vote to c")),
            Repeat("deliver b -> a No()", ("d", "e"), True, "changes nothing", ()),
            Repeat("act b idle", (), False, "", ()),
        ),
        nodes=("a", "b"),
        timers=(
            SetTimer("a", "stand", (0.15, 0.3), fires=True),
            SetTimer("a", "lease", (2, 2), fires=False),
            SetTimer("a", "beat", None, fires=True),
            SetTimer("a", "quiet", None, fires=False),
        ),
    )
    assert [*stall.lines()] == [
        "From here on, c is down; a -> b is cut.",
        "It stays stuck only for some offsets between its timers.",
        "These fields settle:",
        "  a.role: 'leader' -> 'follower'",
        "This repeats:",
        "  fire a stand  <- never arrives: Vote to b, Vote to c",
        "  deliver b -> a No()  <- also to d, e; values vary; changes nothing",
        "  act b idle",
        "These fields keep changing:",
        "  a.term: 3 -> 4",
        TIMERS,
        "  a: stand (0.15 to 0.3 s), lease (2 s, never fires), beat, quiet (never fires)",
        "  b: none",
    ]
    assert [*BARE.lines()] == [TIMERS]


@pytest.mark.parametrize(
    ("count", "read", "shown"),
    [
        (6, [], [0, 1, 2, 3, 4, 5]),
        (7, [], [0, 1, 2, 3, 4]),
        (9, [8], [8, 0, 1, 2, 3]),
        (9, [2, 3, 4, 5, 6, 7, 8], [2, 3, 4, 5, 6, 7, 8]),
    ],
)
def test_a_long_list_of_fields_is_cut_but_keeps_those_that_the_goal_reads(count, read, shown):
    lines = replace(BARE, settled=counts(count)).lines({f"f{at}" for at in read})
    expected = ["These fields settle:", *(f"  n.f{at}: 0 -> 1" for at in shown)]
    if len(shown) < count:
        expected.append(f"  and {count - len(shown)} more, which the JSON output lists")
    assert [*lines] == [*expected, TIMERS]


@pytest.mark.parametrize(
    ("count", "last"), [(14, "  act n a13"), (15, "  and 2 more, which the JSON output lists")]
)
def test_fourteen_steps_are_listed(count, last):
    repeats = tuple(Repeat(f"act n a{at}", (), False, "", ()) for at in range(count))
    assert [*replace(BARE, repeats=repeats).lines()][14:] == [last, TIMERS]


@pytest.mark.parametrize(
    ("seconds", "text"), [(9.44, "9.4"), (10, "10"), (1234.6, "1,235"), (1e9, "1e+09")]
)
def test_the_evidence_gives_the_runs_and_the_length_of_the_longest(seconds, text):
    assert replace(BARE, seconds=seconds).evidence == (
        "stuck: none of 8 timed runs without new faults recovers, the longest in 12,345 steps "
        f"({text} s); this is evidence, not a cycle"
    )


def log(*terms):
    return str([(term, "x" * 20) for term in terms])


ENTRY = "(9, '" + "x" * 20 + "')"


@pytest.mark.parametrize(
    ("before", "after", "text"),
    [
        ("a" * 55, "b" * 55, f"{'a' * 55} -> {'b' * 55}"),
        ("a" * 55, "b" * 56, f"...{'a' * 55}... -> ...{'b' * 56}..."),
        (log(1, 2, 3), log(1, 2, 3, 9), f"+ {ENTRY}"),
        (log(1, 2, 9, 3), log(1, 2, 3), f"- {ENTRY}"),
        (log(1, 8, 3), log(1, 9, 3), f"..., {ENTRY.replace('9', '8')}... -> ..., {ENTRY}..."),
        ("a" * 104, "b" * 105, f"...{'a' * 104}... -> ...{'b' * 50} ... {'b' * 49}..."),
    ],
    ids=["short", "long", "added", "removed", "replaced", "too long"],
)
def test_a_long_change_shows_only_the_items_that_differ(before, after, text):
    assert str(Change("n.log", before, after)) == f"n.log: {text}"


FOURTEEN = "; ".join(map(str, range(1, 15)))


@pytest.mark.parametrize(
    ("schedule", "where"),
    [
        (None, "in some state"),
        ((), "from the start"),
        (("crash a", "restart a"), "after `crash a; restart a`"),
        ((*range(1, 15),), f"after `{FOURTEEN}`"),
        ((*range(15),), f"after 15 steps that end in `{FOURTEEN}`"),
    ],
)
def test_a_suspicion_says_how_to_get_there(schedule, where):
    assert Suspicion("it counts", "", 1200, (), schedule).text("p") == (
        f"p may be stuck {where}: the goal is unmet, also after 1,200 more steps; but it counts"
    )


def test_a_suspicion_has_the_message_of_the_property_and_six_fields():
    fields = ", ".join(f"n.f{at}: 0 -> 1" for at in range(6))
    assert Suspicion("it counts", "no leader", 5, counts(7)).text("p") == (
        f"p may be stuck in some state: no leader, also after 5 more steps ({fields}); "
        "but it counts"
    )
