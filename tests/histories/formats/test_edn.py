"""The equality and syntax rules of the EDN specification."""

from __future__ import annotations

import pytest

from happysim.content.freeze import freeze
from happysim.histories.formats.edn import read_edn
from happysim.histories.recording import FileError

EQUAL = [
    "[1 2] (1,2)", "#{1 2} #{2 1}", "{:a 1 :b 2} {:b 2, :a 1}", "1 1N", "+1 1", "-0 0", "1e2 100.0",
    r'"A" "\u0041"', r"\A \u0041", r'"😀" "\ud83d\ude00"', "[1 #_ 2] [#_ #_ 3 4 1 #_[5]]",
    "2/4 1/2",
    "{{:a 1} 2} {{:a 1} 2}", '#uuid "AB" #uuid "ab"', "[a ; b\n] [a]", r"\newline \u000a",
    '#inst "2024-01-01T01:00:00.50+01:00" #inst "2024-01-01T00:00:00.5Z"',
]  # fmt: skip
DIFFERENT = [
    '4 "4"', "4 4.0", "4.0 4.0M", ':a "a"', ":a a", r'\a "a"', ':a ":a"', "#{1} [1]",
    "{1 2} [[1 2]]",
    ":a#b :a#c", ":a/b :c/b", "1 true", "nil false", "nil []", "#{1} #{1.0}", "#a/b 1 #a/c 1",
    "#a/b 1 1",
    "1.000000000000000001M 1.000000000000000002M", "7 007", "#{None} #{nil}",
    '#inst "2024-01-01T00:00:00.0000001Z" #inst "2024-01-01T00:00:00.0000002Z"',
]  # fmt: skip


@pytest.mark.parametrize("text", EQUAL + DIFFERENT)
def test_two_values_are_equal_if_the_specification_says_so(text: str) -> None:
    first, second = read_edn(text)
    assert (freeze(first) == freeze(second)) == (text in EQUAL)


@pytest.mark.parametrize(
    "text", ["[1", "[1}", "{1}", "{1 2 1 3}", "#{1 1}", '"a', r'"\q"', "[#_]", "#a/b", "\\ "]
)
def test_invalid_syntax_is_rejected_with_its_line(text: str) -> None:
    with pytest.raises(FileError, match="line 2"):
        read_edn(f"1\n{text}")


def test_what_clojure_prints_for_other_objects_is_accepted() -> None:
    assert (
        len(read_edn('#object[a.B 0x1f "c"] #"a+" ##NaN #:a{:b 1} #error {:at [a$b <init>]}')) == 5
    )
