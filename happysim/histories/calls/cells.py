"""Converts the keys, arguments and results of calls from cell text to typed values.

Only the cells of a text table need guessing. Values from EDN and JSON keep their types unless the
user asks otherwise.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from happysim.histories.calls.names import READS
from happysim.histories.fields.cell_values import Values, pair_of
from happysim.histories.fields.edn_types import Simplifier, Symbol
from happysim.histories.fields.numbers import LOST, Numbers, are_rounded
from happysim.histories.formats.edn import read_edn
from happysim.histories.formats.json_values import read_json
from happysim.histories.recording import FileError, Reading, Recording, Records, TooLarge

_JSON_STRING = re.compile(r'"\s*[,:\]}]')


def structure_of(text: str, line: int) -> Any:
    """Parse the cell `text` as one JSON or EDN value, or return it unchanged if it is neither."""
    is_json = _JSON_STRING.search(text) or "null" in text
    for read in (read_json, read_edn) if is_json else (read_edn,):
        try:
            values = read(text)
        except TooLarge as error:
            raise TooLarge.at(line, error.detail) from None
        except FileError:
            continue
        if len(values) == 1:
            return values[0]
    return text


def value_of(text: str) -> Any:
    """Parse a command-line value as EDN or JSON, or return `text` unchanged if it is neither."""
    try:
        value = structure_of(text, 1)
    except TooLarge as error:
        raise ValueError(error.detail) from None
    return text if isinstance(value, Symbol) else value


def has_lookalikes(found: Recording) -> bool:
    """Return whether `--values loose` could make distinct keys or values in these calls equal.

    That option treats `"4"`, `4.0` and `4` as one value, and likewise `:a` and `"a"`.
    """
    values = [*(found.keys or ()), *found.values, *found.results]
    is_changed = Simplifier(collections=True, numbers=True).all(values) != values
    return is_changed or float in set(map(type, values))


def with_types(found: Recording, records: Records, numbers: Numbers) -> Recording:
    """Return the calls `found` of a text table, with their keys, arguments and results parsed."""
    lines, limits = found.lines, records.limits
    keys = found.keys
    if keys is not None:
        (typed,) = Values(numbers, structure_of, limits).read_all(lines, [keys])
        # A key may be called "null".
        keys = [text or None if key is None else key for key, text in zip(typed, keys, strict=True)]
    values = found.values
    if "cas" in found.kinds:
        pairs = zip(found.kinds, values, strict=True)
        values = [_pair(value) if kind == "cas" else value for kind, value in pairs]
    if "append" in found.kinds and not _are_lists(found):
        if records.table.padded_line:
            raise FileError.at(
                records.table.padded_line,
                "a text has blanks around it, which may belong to it or to the table; "
                "save the calls as JSON",
            )
        return replace(found, keys=keys, values=values, results=_texts(found), is_text=True)
    reader = Values(numbers, structure_of, limits)
    values, results = reader.read_all(lines, [values, found.results])
    if are_rounded(text for _, text in reader.long_numbers):
        line, text = reader.long_numbers[0]
        raise FileError.at(line, f"{text} {LOST}")
    return replace(found, keys=keys, values=values, results=results, is_text=True)


def _pair(value: Any) -> Any:
    is_nested = isinstance(value, str) and value.count("[") > 1
    return value if is_nested else pair_of(value) or value


def _are_lists(found: Recording) -> bool:
    """Return whether the append calls in `found` build lists rather than strings.

    They do if every read result is in brackets and no appended value contains an opening bracket.
    """
    pairs = [*zip(found.kinds, found.values, found.results, strict=True)]
    read = [str(result) for kind, _, result in pairs if kind == "read" and result]
    if any({"[", "("} & set(str(value)) for kind, value, _ in pairs if kind == "append"):
        return False
    return bool(read) and all(each[0] + each[-1] in ("[]", "()") for each in read)


def _texts(found: Recording) -> Sequence[Any]:
    """Return the results of the calls `found`, without the `.0` a spreadsheet adds to digits.

    Raises `FileError` if the spreadsheet may also have removed leading zeros.
    """
    rows = range(len(found.lines))
    pieces = [str(found.values[row] or "") for row in rows if found.kinds[row] not in READS]
    reads = [row for row in rows if found.kinds[row] in READS and found.results[row]]
    if not reads or not all(re.fullmatch(r"\d+(\.0)?", found.results[row]) for row in reads):
        return found.results
    if any(re.match(r"0\d*$", piece) for piece in pieces):
        raise FileError.at(
            found.lines[reads[0]],
            f"a spreadsheet may have removed leading zeros from {found.results[reads[0]]!r}; "
            "format the column as text there, or use the original file",
        )
    if any("." in piece for piece in pieces):
        return found.results
    return [each and each.removesuffix(".0") for each in found.results]


def simplified(found: Recording, reading: Reading) -> Recording:
    """Return the calls `found` with plain Python values for EDN types, if the options ask for it.

    User code expects strings for keywords and tuples for sets. If the replacement would make two
    values of the file equal, `found` is returned unchanged, unless `reading.loose` is set.
    """
    has_own = reading.operations is not None
    if not (reading.loose or reading.plain_names or has_own):
        return found
    simplifier = Simplifier(
        collections=reading.loose or has_own, pairs=has_own, numbers=reading.loose
    )
    keys = found.keys and simplifier.all(found.keys)
    values, results = simplifier.all(found.values), simplifier.all(found.results)
    if simplifier.has_merged and not reading.loose:
        return found
    return replace(found, keys=keys, values=values, results=results)
