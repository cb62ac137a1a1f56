"""The summary of a long check survives xdist, GitHub's limit, and any text of a user."""

import html
import re
from dataclasses import replace

import pytest
from markdown_it import MarkdownIt

from happysim.front.commands.check_markdown import append_page
from happysim.front.reporting.long_summary import ListedFinding, LongSummary, Unchecked, Why
from happysim.front.reporting.long_summary_output import markdown, terminal_blocks
from happysim.front.reporting.screen import Screen

FINDING = ListedFinding("key", "sane", "dials()", "found", "", "", "", False, trace="a", steps=5)
GITHUBS_LIMIT = 2**20


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        (r"a | b \| c `d` *e* ~~f~~ $g$ __init__ _h_i_ \\", None),
        ("</code><img src=x> ![a](b) <!-- &amp; @someone", None),
        ("a\rb\x1b[0m\x00\u2028\udc80", r"a\rb\x1b[0m\x00\u2028\udc80"),
    ],
    ids=["markup", "html", "controls"],
)
def test_a_users_text_stays_text_in_each_part_of_the_page(text, shown):
    summary = LongSummary(1, jobs=[text], failures=[text], gone=[text], notes=[text])
    summary.findings.append(replace(FINDING, name=text, headline=text, trace=text))
    summary.unchecked.append(Unchecked(Why.ERROR, "", "", text))
    page = MarkdownIt().enable(["table", "strikethrough"]).render(markdown(summary))
    texts = re.findall("<(?:td|li)><code>([^<]*)</code></", page)
    assert [*map(html.unescape, texts)] == [shown or text] * 8


@pytest.mark.parametrize("room", [100, 20_000])
def test_the_whole_file_stays_within_githubs_limit_and_counts_the_rest(tmp_path, room):
    path = tmp_path / "summary.md"
    path.write_text("x" * (GITHUBS_LIMIT - room))
    findings = [replace(FINDING, headline="é|" * 50_000)] * 30
    append_page(path, LongSummary(1, findings, [Unchecked(Why.ERROR, "a.py", "lost", "oops")]))
    page = path.read_text("utf-8").lstrip("x")
    assert path.stat().st_size <= GITHUBS_LIMIT
    assert page.startswith("\n\n## happysim findings: 30 new, 0 known; 1 not checked")
    if room > 100:
        assert "a.py::lost" in page
        assert f"And {30 - page.count('**new**')} more" in page


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({"trace": "b", "steps": 2}, [("new", "b", 2)]),
        ({"trace": "b", "steps": 9, "known": True}, [("known", "b", 2)]),
        ({"known": True}, [("new", "a", 2)]),
        ({"key": "other"}, [("new", "a", 1)] * 2),
    ],
    ids=["shorter", "known in another scenario", "saved in this session", "another finding"],
)
def test_the_parts_of_workers_list_a_finding_once(changes, expected):
    summary = LongSummary(1, [FINDING])
    part = LongSummary(1, [replace(FINDING, **changes)], [Unchecked(Why.NO_TIME, "a.py", "late")])
    summary.add_part(LongSummary.loads(part.dumps()))
    assert [(found.status, found.trace, found.count) for found in summary.findings] == expected
    assert summary.unchecked[0].why is Why.NO_TIME


def test_the_seed_is_printed_although_no_job_has_run():
    summary = LongSummary(4711, unchecked=[Unchecked(Why.NO_TIME, "night.py", "fine")])
    first, *_ = terminal_blocks(summary, Screen(print, None))
    assert "seed 4711" in first[0]
