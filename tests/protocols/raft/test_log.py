"""`Log`: the results of its queries do not depend on how much of it was compacted."""

from __future__ import annotations

import pytest

from happysim.protocols.raft import Entry, Log

TERMS = [1, 1, 2, 2, 2, 5]


def log(discarded: int = 0) -> Log:
    made = Log()
    for number, term in enumerate(TERMS):
        made.append(Entry(term, number))
    made.discard(discarded)
    return made


@pytest.mark.parametrize("discarded", range(len(TERMS) + 1))
def test_indices_and_terms_survive_compaction(discarded: int) -> None:
    made = log(discarded)
    assert (made.last_index, made.last_term) == (6, 5)
    for index in range(max(discarded, 1), 7):
        assert made.term_at(index) == TERMS[index - 1]
        assert made.behind(index) == tuple(Entry(TERMS[i], i) for i in range(index, 6))


@pytest.mark.parametrize(("discarded", "firsts"), [(0, [1, 1, 3, 3, 3, 6]), (3, [4, 4, 6])])
def test_the_first_index_of_a_term_is_the_first_retained_one(
    discarded: int, firsts: list[int]
) -> None:
    made = log(discarded)
    assert [made.first_of_same_term(index) for index in range(discarded + 1, 7)] == firsts


@pytest.mark.parametrize("discarded", [0, 3, 6])
def test_the_last_of_a_term(discarded: int) -> None:
    made = log(discarded)
    assert made.last_of_term(5) == 6
    assert [made.last_of_term(term) for term in (3, 4, 6)] == [0, 0, 0]
    assert made.last_of_term(2) == (0 if discarded == 6 else 5)


def test_an_entry_agrees_if_its_term_matches_or_it_was_discarded() -> None:
    made = log(3)
    agreed = [(index, term) for index in range(8) for term in (1, 2, 5) if made.agrees(index, term)]
    assert [at for at in agreed if at[0] > 2] == [(3, 2), (4, 2), (5, 2), (6, 5)]
    assert len(agreed) == 3 * 3 + 4


def test_truncate_removes_and_returns_the_entries_from_an_index() -> None:
    made = log(2)
    assert [entry.command for entry in made.truncate(5)] == [4, 5]
    assert (made.last_index, made.last_term) == (4, 2)


def test_a_batch_has_at_most_as_many_entries_as_are_asked_for() -> None:
    assert [entry.command for entry in log(1).behind(2, 3)] == [2, 3, 4]
    assert log().behind(6, 3) == ()


@pytest.mark.parametrize("index", [0, 2, 7])
def test_an_entry_that_is_not_kept_is_an_error(index: int) -> None:
    with pytest.raises(IndexError, match=f"no entry at {index}; the log starts at 3"):
        log(2).entry(index)


@pytest.mark.parametrize("index", range(4))
def test_discarding_discarded_entries_changes_nothing(index: int) -> None:
    made = log(3)
    made.discard(index)
    assert made == log(3)
