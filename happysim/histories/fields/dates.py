"""Parses timestamps: ISO 8601, and the date formats of logs and spreadsheets.

`01/02/2024` is read in the way that the other dates in its file allow. If both readings are
possible and the order of calls depends on it, the file is rejected.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from datetime import date
from decimal import Decimal
from itertools import pairwise

from happysim.histories.recording import FileError, shown
from happysim.spec.linearizability.limits import Limits

_DAY = 86_400
_MONTHS = ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"]
_CLOCK = (
    r"(?P<hour>\d{1,2}):(?P<minute>\d{2})(?::(?P<second>\d{2}))?(?:[.,](?P<part>\d+))?"
    r"\s*(?P<half>[AaPp]\.?[Mm]\.?)?\s*(?P<zone>Z|UTC|GMT|[+-]\d{2}:?(?:\d{2})?)?"
)
_DATE = (
    r"(?:(?P<year>\d{4})(?P<mark>[-/.])(?P<month>\d{1,2})(?P=mark)(?P<day>\d{1,2})"
    r"|(?P<one>\d{1,2})(?P<other>[-/.])(?P<two>\d{1,2})(?P=other)(?P<late>\d{4}|\d{2})"
    r"|(?P<named_day>\d{1,2})[ -/](?P<name>[A-Za-z]{3})[a-z]*\.?[ -/](?P<named_year>\d{4}))"
)
_WHOLE = re.compile(rf"(?:{_DATE})?(?:(?:^|[T ,:]\s*){_CLOCK})?")

Times = dict[str, Decimal]


def dated(texts: Sequence[tuple[int, str]], limits: Limits) -> Times | None:
    """Parse timestamps, given as (line, text) pairs, into a map from text to seconds.

    Returns None if the first text is neither a date nor a time of day.
    """
    found: dict[str, re.Match[str]] = {}
    for line, text in limits.each(texts):
        match = _WHOLE.fullmatch(text) if text and text not in found else found.get(text)
        if match is None and not found:
            return None
        if match is None:
            raise FileError.at(line, f"{shown(text)} is not a date or time, unlike the others")
        found[text] = match
    if not found:
        return None
    _check_alike(texts, found, limits)
    readings = []
    for day_first in (True, False) if any(each["one"] for each in found.values()) else (True,):
        made = _read(limits.each(texts), found, day_first)
        if isinstance(made, dict) and made not in readings:
            readings.append(made)
    if not readings:
        assert isinstance(made, FileError)
        raise made
    if len({tuple(sorted(each, key=each.__getitem__)) for each in readings}) > 1:
        line, text = next(each for each in texts if found[each[1]]["one"])
        raise FileError.at(
            line,
            f"{text!r} may have the day or the month first, and the "
            "order of the calls depends on it; write 2024-12-31",
        )
    _check_wrap(texts, found, readings[0])
    return readings[0]


def _check_alike(
    texts: Sequence[tuple[int, str]], found: dict[str, re.Match[str]], limits: Limits
) -> None:
    """Raise `FileError` if only some of `texts` have a date, a time of day or a time zone."""
    first = found[texts[0][1]]
    for line, text in limits.each(texts):
        each = found[text]
        for part, name in ((0, "date"), ("hour", "time of day"), ("zone", "time zone")):
            if _has(each, part) != _has(first, part):
                raise FileError.at(
                    line, f"{text!r} and {texts[0][1]!r} cannot be compared: one has a {name}"
                )


def _has(match: re.Match[str], part: int | str) -> bool:
    if part == 0:
        return any(match[name] for name in ("year", "one", "name"))
    return match[part] is not None


def _read(
    texts: Iterable[tuple[int, str]], found: dict[str, re.Match[str]], day_first: bool
) -> Times | FileError:
    made: Times = {}
    for line, text in texts:
        if text not in made:
            try:
                made[text] = _seconds(found[text], day_first)
            except ValueError:
                return FileError.at(line, f"there is no such time as {text!r}")
    return made


def _seconds(match: re.Match[str], day_first: bool) -> Decimal:
    """Convert the date and time in the regex `match` to seconds. Raises ValueError if invalid.

    `day_first` says whether `01/02` is the first of February.
    """
    whole = Decimal(_days(match, day_first) * _DAY)
    if match["hour"] is None:
        return whole
    hour, minute, second = int(match["hour"]), int(match["minute"]), match["second"]
    if second is None and match["part"]:
        # A spreadsheet may show a time of day as minutes and seconds, such as `59:58.1`.
        hour, minute, second = 0, hour, match["minute"]
    if match["half"]:
        if not 1 <= hour <= 12:
            raise ValueError
        hour = hour % 12 + (12 if match["half"][0] in "pP" else 0)
    if hour > 23 or minute > 59 or int(second or 0) > 60:
        raise ValueError
    zone = re.fullmatch(r"([+-])(\d{2}):?(\d{2})?", match["zone"] or "")
    offset = 0 if zone is None else int(zone[2]) * 3600 + int(zone[3] or 0) * 60
    if zone is not None and zone[1] == "-":
        offset = -offset
    return (
        whole + hour * 3600 + minute * 60 + Decimal(f"{second or 0}.{match['part'] or 0}") - offset
    )


def _days(match: re.Match[str], day_first: bool) -> int:
    if match["year"]:
        year, month, day = int(match["year"]), int(match["month"]), int(match["day"])
    elif match["name"]:
        month = _MONTHS.index(match["name"].lower()) + 1
        year, day = int(match["named_year"]), int(match["named_day"])
    elif match["one"]:
        year = int(match["late"]) + (2000 if len(match["late"]) == 2 else 0)
        day, month = int(match["one"]), int(match["two"])
        if not day_first and match["other"] != ".":
            day, month = month, day
    else:
        return 0
    return date(year, month, day).toordinal()


def _check_wrap(
    texts: Sequence[tuple[int, str]], found: dict[str, re.Match[str]], made: Times
) -> None:
    """Raise if times of day without a date seem to wrap around at midnight or at the hour."""
    first = found[texts[0][1]]
    if _has(first, 0):
        return
    turn = _DAY if first["second"] or not first["part"] else 3600
    for (_, before), (line, text) in pairwise(texts):
        if made[before] - made[text] > turn / 2:
            raise FileError.at(
                line,
                f"{text!r} comes after {before!r}; if the clock wrapped around, "
                "write the times with their dates",
            )
