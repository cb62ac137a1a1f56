"""`happysim history check` on results in `value`, results of deletes, and log levels."""

from __future__ import annotations

import pytest

from tests.front.commands.history.test_ambiguities import table
from tests.support.project import Project

PUT, EXISTED = "put,1,True", "--delete-results existed"
MIXED = table("", PUT, "get,,1", "get,1,")
LOST = table("", PUT, "delete,,0")
CASES = {
    "in value": (table("", PUT, "get,1,", "get,,timeout"), "", 0, "--reads-from result"),
    "stale in value": (table("", "get,2,", PUT), "", 1, "line 2"),
    "in either": (MIXED, "", 2, "--reads-from value"),
    "so in result": (MIXED, "--reads-from result", 1, ""),
    "deleted nothing": (LOST, "", 2, EXISTED),
    "so lost": (LOST, EXISTED, 1, "False"),
    "so unchecked": (LOST, "--delete-results ignored", 0, "not checked"),
    "deleted twice": (table("", PUT, "del,,true", "del,,true"), EXISTED, 1, ""),
    "deleted once": (table("", PUT, "del,,1", "del,,0", "get,,", "del,,"), EXISTED, 0, ""),
    "404": (table(",status", "put,1,,200", "delete,,,404"), "", 2, EXISTED),
    "204 and 404": (table(",status", "delete,,,204", "delete,,,404"), EXISTED, 1, ""),
    "not found": (table(",error", "put,1,,", "delete,,,key not found"), "", 2, EXISTED),
    "old value": (table("", "put,1,7"), "", 0, "not checked, such as 7 on line 2"),
    "level": (table(",level", "put,1,,INFO", "get,,2,INFO"), "", 1, "ignored: level"),
    "severe": (table(",sev", "put,1,,ERROR", "get,,,INFO"), "", 1, "log level"),
}


@pytest.mark.parametrize(("text", "options", "code", "said"), CASES.values(), ids=CASES)
def test_results(project: Project, text: str, options: str, code: int, said: str) -> None:
    project.write("calls", text)
    done = project.run("history", "check", "calls", *options.split())
    assert (done.code, said in done.out + done.err) == (code, True), done.out + done.err
