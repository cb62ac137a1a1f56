"""What the checkers of the weaker consistency models say, in full."""

from __future__ import annotations

import pytest

from happysim import Append, Get, History, KeyValue, Put, Read, Register, Write, consistency
from happysim.spec.consistency import sequential
from happysim.spec.consistency.models import overlapping
from happysim.spec.consistency.read_sources import INITIAL, ReadSources
from happysim.spec.linearizability.limits import LimitReached, Limits
from tests.spec.consistency.test_consistency import calls, checked

# The calls, the model, the longest order and the wrong calls as indexes, and the explanation.
VIOLATIONS = [
    (
        "a x=1, b y=1, a y?0, b x?0",
        "sequential",
        [0, 2, 1],
        [3],
        [
            "not sequentially consistent:",
            "  a[0] Put(key='x', value=1) -> None",
            "  b[0] Put(key='y', value=1) -> None",
            "  a[1] Get(key='y') -> 0",
            "  b[1] Get(key='x') -> 0",
            "No order of these 4 calls fits their results and each client's order.",
        ],
    ),
    (
        "c z=1, a x=1, a x?0",
        "sequential",
        [1],
        [2],
        [
            "not sequentially consistent:",
            "  a[0] Put(key='x', value=1) -> None",
            "  a[1] Get(key='x') -> 0",
            "No order of these 2 calls fits their results and each client's order, "
            "whatever the other calls did.",
        ],
    ),
    (
        "a x=1, b x?7",
        "sequential",
        [],
        [1],
        [
            "not sequentially consistent:",
            "  b[0] Get(key='x') -> 7",
            "This call cannot return its result, whatever the other calls did.",
        ],
    ),
    (
        "a x?1, b x=1",
        "session",
        [],
        [0],
        [
            "violates session guarantees:",
            "  a[0] Get(key='x') -> 1",
            "a[0] returns a value that had not been written.",
        ],
    ),
    (
        "a x=1, a x?0",
        "read your writes",
        [],
        [1],
        [
            "violates read your writes:",
            "  a[0] Put(key='x', value=1) -> None",
            "  a[1] Get(key='x') -> 0",
            "a[1] must see a[0], of the same client (read your writes).",
            "But a[1] does not show a[0].",
        ],
    ),
    (
        "a x=1, a x=2, b x?2, b x?1",
        "session",
        [],
        [3],
        [
            "violates session guarantees:",
            "  a[0] Put(key='x', value=1) -> None",
            "  a[1] Put(key='x', value=2) -> None",
            "  b[0] Get(key='x') -> 2",
            "  b[1] Get(key='x') -> 1",
            "b[0] shows a[1].",
            "a[1] depends on a[0], of the same client (monotonic writes).",
            "So a[1], which b[0] shows, overwrote a[0].",
            "b[1] must see a[1], as b[0] did (monotonic reads).",
            "So a[0], which b[1] shows, overwrote a[1].",
            "No order of the writes fits all that.",
        ],
    ),
    (
        "a x=1, b x=2, a x?2, b x?1",
        "session",
        [],
        [3],
        [
            "violates session guarantees:",
            "  a[0] Put(key='x', value=1) -> None",
            "  b[0] Put(key='x', value=2) -> None",
            "  a[1] Get(key='x') -> 2",
            "  b[1] Get(key='x') -> 1",
            "a[1] must see a[0], of the same client (read your writes).",
            "So b[0], which a[1] shows, overwrote a[0].",
            "b[1] must see b[0], of the same client (read your writes).",
            "So a[0], which b[1] shows, overwrote b[0].",
            "No order of the writes fits all that.",
        ],
    ),
    (
        "a x=1, a x=2, a y=1, b y?1, b x?1",
        "monotonic-reads,monotonic-writes",
        [],
        [4],
        [
            "violates monotonic reads and monotonic writes:",
            "  a[0] Put(key='x', value=1) -> None",
            "  a[1] Put(key='x', value=2) -> None",
            "  a[2] Put(key='y', value=1) -> None",
            "  b[0] Get(key='y') -> 1",
            "  b[1] Get(key='x') -> 1",
            "a[1] depends on a[0], of the same client (monotonic writes).",
            "b[1] must see a[2], as b[0] did (monotonic reads).",
            "a[2] depends on a[1], of the same client (monotonic writes).",
            "So a[0], which b[1] shows, overwrote a[1].",
            "No order of the writes fits all that.",
        ],
    ),
]


@pytest.mark.parametrize(
    ("text", "model", "order", "wrong", "lines"), VIOLATIONS, ids=[case[0] for case in VIOLATIONS]
)
def test_a_violation_shows_its_calls_and_the_argument(text, model, order, wrong, lines) -> None:
    found = checked(text, model)
    assert found.explanation.splitlines() == lines
    assert ([*found.finding.order], [*found.finding.wrong]) == (order, wrong)


@pytest.mark.parametrize(("clients", "is_cut"), [(6, False), (7, True)])
def test_at_most_the_last_twelve_calls_are_shown(clients: int, is_cut: bool) -> None:
    """Each client writes a key, and then misses the write of the next client."""
    keys = "abcdefg"[:clients]
    writes = [f"c{at} {key}=1" for at, key in enumerate(keys)]
    reads = [f"c{at} {key}?0" for at, key in enumerate(keys[1:] + keys[0])]
    _, *shown, last_call, reason = checked(", ".join(writes + reads)).explanation.splitlines()
    assert (shown[0] == "  ...", len(shown)) == (is_cut, 11 + is_cut)
    assert last_call == f"  c{clients - 1}[1] Get(key='a') -> 0"
    assert reason.startswith(f"No order of these {2 * clients} calls fits")


def test_a_pass_names_its_model_and_has_a_witness() -> None:
    for text, order in (
        ("a x=1, b x?1", [Put("x", 1), Get("x")]),
        ("a x=1, b x?0", [Get("x"), Put("x", 1)]),
    ):
        found = checked(text)
        assert found.explanation == "sequentially consistent"
        assert [call.operation for call in found.order] == order
        found = checked(text, "session")
        assert found.explanation == "satisfies session guarantees"
        assert [call.operation for call in found.order] == [Put("x", 1)]


def test_an_unknown_verdict_says_how_far_it_got_or_what_would_help() -> None:
    text, ran_out = (
        "a x=1, b y=1, a y?0, b x?0, c z?0",
        "unknown: the budget of 0 configurations ran out; give a larger one; ",
    )
    assert (
        checked(text, budget=0).explanation == f"{ran_out}the longest order found has 1 of 5 calls"
    )
    assert (
        checked(text, "session", budget=0).explanation
        == f"{ran_out}the check is fastest if no value is written twice"
    )


def test_a_write_with_a_result_is_a_violation() -> None:
    found = consistency(History.timed([("a", Write(1), 0, 1, 7)]), Register(0), "session")
    assert found.explanation.splitlines()[-1] == "a[0] is a write, and a write has no result."


def test_appends_that_two_reads_show_in_opposite_orders_are_a_violation() -> None:
    asked = [(Append("x", "1"), None), (Append("x", "2"), None), (Get("x"), "12"), (Get("x"), "21")]
    history = History.timed(
        (client, operation, 2 * at, 2 * at + 1, result)
        for at, (client, (operation, result)) in enumerate(zip("abcd", asked, strict=True))
    )
    assert consistency(history, KeyValue(""), "session").explanation.splitlines()[-3:] == [
        "c[0] shows a[0] before b[0].",
        "d[0] shows b[0] before a[0].",
        "No order of the writes fits all that.",
    ]


def test_only_calls_that_begin_during_a_completed_call_of_their_client_overlap() -> None:
    times = [(0, None), (1, 9), (2, 3), (4, 5), (10, 11)]
    history = History.timed([("b", Read(), 0, 20, 0), *(("a", Read(), *span, 0) for span in times)])
    assert overlapping(history.events) == 2


def test_the_sources_of_a_read_begin_with_the_last_write_before_it() -> None:
    history = History.timed(calls("a x=1, a x=0, a x=0, a x=0, b x?0, a x=0, a y=0, a x=0"))
    sources = ReadSources(history.events, KeyValue(0), Limits())
    assert (sources.reads, sources.begun(4)) == ([4], 5)
    assert [*sources.of(4, before=7)] == [(3,), (5,), (2,), (1,), (INITIAL,)]


def test_a_read_of_appends_is_parsed_in_every_way_within_the_budget() -> None:
    asked = [Put("x", "a"), Append("x", "a"), Append("x", "b"), Append("x", "ab"), Get("x")]
    rows = [("c", operation, 2 * at, 2 * at + 1, None) for at, operation in enumerate(asked)]
    events, limits = History.timed([*rows[:4], (*rows[4][:4], "ab")]).events, Limits(2)
    sources = ReadSources(events, KeyValue(""), limits)
    assert {*sources.of(4, before=4)} == {(0, 2), (INITIAL, 1, 2), (INITIAL, 3)}
    assert {*sources.of(4, before=3)} == {(0, 2), (INITIAL, 1, 2)}
    assert limits.entered == 2
    with pytest.raises(LimitReached):
        next(sources.of(4, before=4))


@pytest.mark.parametrize(
    ("ending", "holds", "reason"),
    [
        ("b x?2, b x?1", False, "No order of the writes fits all that."),
        ("b x?1, b x?2", True, None),
    ],
)
def test_an_undecided_search_goes_on_unless_the_session_guarantees_refute_it(
    monkeypatch, ending, holds, reason
) -> None:
    advance, turns = sequential.Interleaving.advance, []

    def undecided_twice(search, turn, limits):
        turns.append(turn)
        return advance(search, turn, limits) if len(turns) > 2 else None

    monkeypatch.setattr(sequential.Interleaving, "advance", undecided_twice)
    monkeypatch.setattr(sequential.SubsetChecker, "around", lambda subsets, order: [])
    events = History.timed(calls(f"a x=1, a x=2, {ending}")).events
    found = sequential.check_sequential(events, KeyValue(0), Limits())
    assert (found.holds, found.reasons[-1].text if found.reasons else None) == (holds, reason)
    assert turns == ([2_016, 4_032, 8_064] if holds else [2_016])
