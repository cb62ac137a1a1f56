"""Tables as spreadsheets and people save them: the same verdict, or the line and the cause."""

from __future__ import annotations

import gzip
import re
from pathlib import Path

import pytest

from happysim.histories.recording import FileError
from tests.histories.recorded import HEADER, STALE, table, verdict

TABLE = table()
TOP = ",".join(HEADER)
GERMAN = table(";").replace(".", ",")

SAVED_OTHERWISE = {
    "as it is": TABLE,
    "bom": b"\xef\xbb\xbf" + TABLE.encode(),
    "utf-16": TABLE.encode("utf-16"),
    "windows": TABLE.replace("\n", "\r\n"),
    "old mac": TABLE.replace("\n", "\r"),
    "tabs": table("\t"),
    "semicolons": table(";"),
    "decimal commas": GERMAN,
    "thousands points": GERMAN.replace("1200,5", "1.200,5"),
    "thousands spaces": GERMAN.replace("1200,5", "1\u202f200,5"),
    "thousands commas": TABLE.replace("1200.5", '"1,200.5"'),
    "exponents": TABLE.replace("0.61", "6.1E-01"),
    "quotes": re.sub(r"[^,\n]+", r'"\g<0>"', TABLE),
    "blanks": TABLE.replace(",", " , "),
    "no empty last cells": TABLE.replace(",\n", "\n"),
    "one write without its empty result": TABLE.replace(",\n", "\n", 1),
    "trailing commas": TABLE.replace("\n", ",\n"),
    "empty rows": TABLE.replace("\n", "\n\n,,,,,\n"),
    "title": f"Requests of Monday,,,,,\n,,,,,\n{TABLE}",
    "comments": f"# exported, by hand\n{TABLE}",
    "separator named": f"sep=,\n{TABLE}",
    "units below": TABLE.replace("\n", "\n,,,s,s,\n", 1),
    "totals": f"{TABLE}Total,,3,1.96,1202.03,4\n",
    "fence": f"```csv\n{TABLE}```\n",
    "markdown": re.sub(r"(?m)^(.*)$", r"|\1|", TABLE.replace(",", " | ")).replace("||", ""),
    "capitals": TABLE.replace("read", "READ"),
    "full width": TABLE.replace("read", "ｒｅａｄ").replace("0.61", "０.６１"),  # noqa: RUF001
    "other names": table(
        header=("Thread ID", "Operation", "Argument", "startTime", "End Time (s)", "Response")
    ).replace("startTime", "startTime (s)"),
    "names of Porcupine": table(header=("ClientId", "op", "Input", "Call", "Return", "Output")),
    "a returned result": table(header=("who", "verb", "arg", "t_start", "end", "returned")),
    "operations as types": table(header=("id", "type", "payload", "ts_start", "ts_end", "reply")),
    "types with a status": "type,value,start,end,status\n"
    + "".join(f"{o},{v or r},{b},{e},ok\n" for _, o, v, b, e, r in STALE),
    "bars between": table("|", header=HEADER),
    "bars, and results first": "\n".join(
        "|".join(line.split(",")[::-1]) for line in TABLE.split("\n")
    ),
    "columns in reverse": "\n".join(",".join(line.split(",")[::-1]) for line in TABLE.split("\n")),
    "one more column": re.sub(r"(?m)(.)$", r"\1,checked", TABLE),
    "whole numbers with a point": re.sub(r",(\d)\b(?!\.)", r",\1.0", TABLE),
    "units that differ": "client,op,value,invoked_s,returned_ms,result\n"
    + "".join(f"{c},{o},{v or ''},{b},{e * 1000},{r or ''}\n" for c, o, v, b, e, r in STALE),
    "units in cells": re.sub(r"(\d+\.\d+)", r"\1 s", TABLE).replace("0.58 s", "580ms"),
    "durations": "client,op,value,started,latency,result\n"
    + "".join(f"{c},{o},{v or ''},{b},{e - b},{r or ''}\n" for c, o, v, b, e, r in STALE),
    "no client": "\n".join(line.partition(",")[2] for line in TABLE.split("\n")),
    "two exports, one after the other": TABLE + table(header=HEADER),
    "compressed": gzip.compress(TABLE.encode()),
    "results beside the arguments": "op,value,start,end\n"
    + "".join(f"{o},{v or r},{b},{e}\n" for _, o, v, b, e, r in STALE),
}


@pytest.mark.parametrize("form", SAVED_OTHERWISE)
def test_a_stale_read_is_found_in_every_form(tmp_path: Path, form: str) -> None:
    assert verdict(tmp_path, SAVED_OTHERWISE[form]) == "not"


TIMES = {
    "iso": [f"2024-03-04T10:00:0{second}.5Z" for second in range(6)],
    "zones": [f"2024-03-04T1{n % 2}:00:0{n}.5+0{n % 2}:00" for n in range(6)],
    "american": [f"3/14/2024 {hour}:00:00 {half}" for half in ("AM", "PM") for hour in (12, 1, 11)],
    "german": [f"{day}.03.2024 10:00" for day in range(1, 7)],
    "one day, whichever it is": [f"03/04/2024 10:00:0{second}" for second in range(6)],
    "of a clock": [f"9:59:5{second}.25" for second in range(6)],
    "minutes and seconds": [f"59:5{second}.1" for second in range(6)],
    "nanoseconds": [f"17000000001234567{place}1" for place in range(10, 16)],
    "nanoseconds of a date": [f"2024-03-04 10:00:00.12345678{place}" for place in range(6)],
}


@pytest.mark.parametrize("kind", TIMES)
def test_dates_and_long_numbers_are_times(tmp_path: Path, kind: str) -> None:
    stale = "op,value,start,end,result\nwrite,1,{},{},\nwrite,2,{},{},\nread,,{},{},1\n"
    assert verdict(tmp_path, stale.format(*TIMES[kind])) == "not"


@pytest.mark.parametrize("space", ["", " ", "\u00a0"])
@pytest.mark.parametrize(
    "times",
    [
        "0.5_ms 900_ms 1,200_ms 1,300_ms 1,400_ms 1,500_ms",
        "0,5_ms 900_ms 1.200_ms 1.300_ms 1.400_ms 1.500_ms",
        "100_ms 900_ms 1.200_s 1.300_s 1.400_s 1.500_s",
    ],
)
def test_a_space_before_a_unit_decides_no_decimal_mark(tmp_path: Path, times, space) -> None:
    stale = "op;value;start;end;result\nwrite;1;{};{};\nwrite;2;{};{};\nread;;{};{};1\n"
    assert verdict(tmp_path, stale.format(*times.split()).replace("_", space)) == "not"


REFUSED = {
    "decimal commas between commas": (
        f"{TOP}\nann,write,1,0,1,0,25,\n",
        "line 2: 8 fields for 6 columns; put a text or number that contains ',' in quotes",
    ),
    "two readings of a number": (
        table(";")
        .replace("0.61;0.7", "1.200;1.300")
        .replace("0.75;1200.5", "1.400;1.500")
        .replace("0.1;0.25", "1;2")
        .replace("0.5;0.58", "900;950"),
        "line 4: '1.200' may be 1200 or 1.200",
    ),
    **{
        f"two readings of {long} beside {short}": (
            f"op;value;start;end\nwrite;1;{short};{long}\n",
            f"line 2: '{long}' may be 1200",
        )
        for long, short in [("1,200 ms", "900 ms"), ("1,200ms", "900ms"), ("1,200 s", "900 ms")]
    },
    "two decimal marks": (
        table(";").replace("0.61", "0,61"),
        "has a different decimal mark than the numbers before it",
    ),
    "two readings of a date": (
        "op,value,start,end\nwrite,1,01/02/2024,01/02/2024\nwrite,2,02/01/2024,03/01/2024\n",
        "line 2: '01/02/2024' may have the day or the month first",
    ),
    "no such date": (
        f"{TOP}\nann,write,1,2024-02-30,2024-02-31,\n",
        "no such time as '2024-02-30'",
    ),
    "past midnight": (
        f"{TOP}\nann,write,1,23:59:58,23:59:59,\nbob,read,,00:00:01,00:00:02,\n",
        "line 3: '00:00:01' comes after '23:59:58'",
    ),
    "one date among clocks": (
        f"{TOP}\nann,write,1,2024-01-01 10:00,10:01,\n",
        "line 2: '10:01' and '2024-01-01 10:00' cannot be compared",
    ),
    "cut short by a spreadsheet": (
        TABLE.replace("0.1,0.25", "1.7E+12,1.7E+12"),
        "line 2: invoked is '1.7E+12', which has lost its last digits",
    ),
    "rounded by a spreadsheet": (
        f"{TOP}\nann,write,1,1700000000123450000,1700000000123460000,\n",
        "which has lost its last digits in a spreadsheet",
    ),
    "a long value cut short": (
        TABLE.replace("write,1,", "write,1.23457E+18,"),
        "line 2: 1.23457E+18 has lost its last digits",
    ),
    "an error of a spreadsheet": (TABLE.replace("write,1", "write,#REF!"), "line 2: #REF! is"),
    "one value spelled twice": (
        TABLE.replace("write,1,", "write,1.1,").replace("write,2,", "write,1.10,"),
        "line 3: '1.10' and '1.1' of line 2 may be one value or two",
    ),
    "one value spelled twice, with commas": (
        GERMAN.replace("write;1;", "write;1,1;").replace("write;2;", "write;1,10;"),
        "line 3: '1,10' and '1.1' of line 2 may be one value or two",
    ),
    "a value with and without zeros": (
        TABLE.replace("write,1,", "write,007,").replace("write,2,", "write,7,"),
        "line 3: '7' and '007' of line 2 may be one value or two",
    ),
    "a rounded value": (
        TABLE.replace("write,1,", "write,123456789012345000,"),
        "line 2: 123456789012345000 has lost its last digits",
    ),
    "blanks that may be text": (
        "op,key,value,start,end,result\nappend,x,a ,1,2,\nget,x,,3,4,a \n",
        "line 2: a text has blanks around it",
    ),
    "zeros that a spreadsheet took": (
        "op,key,value,start,end,result\nappend,x,0,1,2,\nappend,x,1,3,4,\nget,x,,5,6,1\n",
        "line 4: a spreadsheet may have removed leading zeros from '1'",
    ),
    "units not named": (
        "op,value,invoked,returned\nwrite,1,0.1,250\nwrite,2,0.5,580\n",
        "name the columns 'invoked_s' and 'returned_ms'",
    ),
    "one unit of two": (
        TABLE.replace("invoked", "invoked_ms"),
        "line 2: '0.25' has no unit, but '0.1' on line 2 has one",
    ),
    "a time that is begin or end": (
        "op,value,timestamp,duration_ms\nwrite,1,0.1,250\n",
        "'timestamp' may be when a call began or when it ended",
    ),
    "a response time": ("op,value,start,response_time\n", "may be a moment or a duration"),
    "two columns for one": ("op,value,arg,start,end\n", "'value' and 'arg' may both be the value"),
    "returned before it was invoked": (
        TABLE.replace("0.61,0.7,", "0.7,0.61,"),
        "line 4: the call returned before it was invoked",
    ),
    "a result without a time": (
        TABLE.replace("0.61,0.7,", "0.61,,"),
        "line 4: the call has a result, but no end time",
    ),
    "a word as a time": (TABLE.replace("0.61", "soon"), "line 4: invoked is 'soon', which is not"),
    "no column of values": (
        "op,start,end\nwrite,1,2\n",
        "line 2: a call is 'write', but no column has the values; name it 'value'",
    ),
    "no column of results": ("op,start,end\nread,1,2\n", "line 2: a call is 'read', but no"),
    "a write of nothing": (TABLE.replace("write,1", "write,"), "line 2: the write has no value"),
    "an unknown operation": (TABLE.replace("read", "peek", 1), "line 4: unknown operation 'peek'"),
    "a compare-and-set that says nothing": (
        f'{TOP}\nann,cas,"1,2",1,2,\n',
        "line 2: the result of 'cas' is None, which does not say whether",
    ),
    "a status of an unknown kind": (
        "op,value,start,end,status\nwrite,1,1,2,14\n",
        "the numbers in 'status' are not HTTP statuses",
    ),
    "a quote without end": (TABLE.replace("write,1", 'write,"1'), "invalid row"),
    "cut off": (TABLE[:-12], "the file may have been cut off"),
    "a row cut off": (TABLE.replace("0.61,0.7,1", "0.6"), "line 4: 4 fields for 6 columns"),
    "a write cut off": (TABLE.replace("0.58,", ""), "line 3: 5 fields for 6 columns"),
    "a read cut off": (TABLE.replace("0.7,1", "0.7"), "line 4: 5 fields for 6 columns"),
    "two rows cut off": (
        TABLE.replace("0.61,0.7,1", "0.6").replace("0.75,1200.5,2", "0.7"),
        "line 4: 4 fields for 6 columns",
    ),
    "a stray byte": (
        TABLE.encode().replace(b"ann", b"Zo\xc3\xab", 1).replace(b"ann", b"Zo\xeb"),
        "a character in line 3 is not valid UTF-8",
    ),
    "code page": (TABLE.replace("ann", "Zoë").encode("cp1252"), "save the file as UTF-8"),
    "utf-16 without a mark": (TABLE.encode("utf-16-le"), "UTF-16 without a byte order mark"),
    "no rows": (f"{TOP}\n", "there is nothing below the names of the columns"),
    "nothing": ("\n \n", "the file is empty"),
    "no history": ("dear all,\nsee below\n", "unknown format"),
}


@pytest.mark.parametrize("cause", REFUSED)
def test_an_ambiguous_table_is_rejected(tmp_path: Path, cause: str) -> None:
    text, message = REFUSED[cause]
    with pytest.raises(FileError, match=re.escape(message)):
        verdict(tmp_path, text)
