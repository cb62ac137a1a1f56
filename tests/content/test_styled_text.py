"""Texts are measured and cut in the cells of a terminal."""

from happysim.content.styled_text import cells, clip, padded, wrapped

ACCENTED = "e\u0301"


def test_a_wide_letter_takes_two_cells_and_an_accent_none():
    assert [cells(text) for text in ("ab", "東京", ACCENTED)] == [2, 4, 1]
    assert padded("東京", 5) == "東京 "


def test_a_cut_keeps_a_letter_with_its_accent():
    assert clip(ACCENTED * 9, 4, "…") == ACCENTED * 3 + "…"
    assert wrapped(ACCENTED * 5, 3, indent=0) == [ACCENTED * 3, ACCENTED * 2]
