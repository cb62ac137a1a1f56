"""A damaged file is either read correctly, or rejected with a reason."""

from __future__ import annotations

import json
from contextlib import suppress
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from happysim.histories.files import history_of
from happysim.histories.formats.edn import read_edn
from happysim.histories.formats.json_values import json_table
from happysim.histories.recording import FileError
from happysim.spec.linearizability import linearize
from happysim.spec.linearizability.limits import Limits
from happysim.spec.objects import Read, Register, Write
from happysim.worlds.client_history.history import History
from properties.support.sizes import sized
from tests.histories.calls.test_events import FORMS
from tests.histories.recorded import table
from tests.support.texts import CHARACTERS

SCALARS = st.none() | st.booleans() | st.integers() | st.text(CHARACTERS, max_size=5)
VALUES = st.recursive(SCALARS, lambda inner: st.lists(inner, max_size=3).map(tuple), max_leaves=8)


def in_edn(value: Any) -> str:
    """Return `value` as EDN."""
    if isinstance(value, tuple):
        return f"[{' '.join(map(in_edn, value))}]"
    words: dict[Any, str] = {None: "nil", True: "true", False: "false"}
    if value is None or isinstance(value, bool):
        return words[value]
    return json.dumps(value, ensure_ascii=False)


@settings(max_examples=sized(20, 60))
@given(st.lists(VALUES, max_size=4))
def test_edn_reads_back_what_was_written(values: list[Any]) -> None:
    assert read_edn(" ; \n".join([*map(in_edn, values), ""])) == values


@settings(max_examples=sized(50, 150))
@given(
    st.sampled_from([*FORMS.values(), table(), table(";")]),
    st.lists(
        st.tuples(st.floats(0, 1), st.integers(0, 3), st.text(CHARACTERS, max_size=3)), max_size=3
    ),
)
def test_a_damaged_file_is_read_or_refused_with_a_reason(
    text: str, changes: list[tuple[float, int, str]]
) -> None:
    for place, length, letters in changes:
        at = int(place * len(text))
        text = text[:at] + letters + text[at + length :]
    with suppress(FileError):  # any other error fails
        assert history_of(text).history is not None


CALLS = st.lists(
    st.tuples(
        st.integers(0, 2), st.booleans(), st.integers(1, 3), st.integers(0, 8), st.integers(0, 4)
    ),
    min_size=1,
    max_size=6,
)


@settings(max_examples=sized(20, 60))
@given(CALLS, st.sampled_from([",", ";", "\t"]), st.booleans())
def test_a_table_has_the_verdict_of_its_calls(
    drawn: list[tuple[int, bool, int, int, int]], separator: str, has_comma: bool
) -> None:
    calls = []
    rows = [separator.join(["client", "op", "value", "start", "end", "result"])]
    for client, writes, value, begin, took in drawn:
        operation, result = (Write(value), None) if writes else (Read(), value)
        calls.append((str(client), operation, begin, begin + took, result))
        times = [f"{time / 8}" for time in (begin, begin + took)]
        cells = ["write", str(value), *times, ""] if writes else ["read", "", *times, f"{value}.0"]
        if has_comma and separator != ",":
            cells = [cell.replace(".", ",") for cell in cells]
        rows.append(separator.join([str(client), *cells]))
    expected = linearize(History.timed(calls), Register())
    assert (
        linearize(history_of("\n".join([*rows, ""])).history, Register()).outcome
        == expected.outcome
    )


@pytest.mark.parametrize("text", ["[1, 2", '{"a": }', '{"a": 1, "a": 2}', "[{}] 2", "[" * 9999])
def test_invalid_json_is_rejected(text: str) -> None:
    with pytest.raises(FileError, match="line 1"):
        json_table(text, (), Limits())


@pytest.mark.parametrize(
    "form", ["1 {}", "[{{'a': {}}}]".replace("'", '"'), "op,start,end\nread,{},2\n"]
)
def test_a_huge_number_raises_a_file_error(form: str) -> None:
    with pytest.raises(FileError):
        history_of(form.format("9" * 5000))
