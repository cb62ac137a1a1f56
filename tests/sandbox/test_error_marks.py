"""Marks work on any exception of the user's code, and only their module names them."""

import dataclasses
import re
from pathlib import Path

import happysim
from happysim.sandbox import error_marks


def test_a_frozen_exception_that_has_every_attribute_is_marked_only_on_request():
    @dataclasses.dataclass(frozen=True)
    class RemoteError(Exception):
        def __getattr__(self, name):
            return "a field of the response"

    error = RemoteError()
    assert not error_marks.PLACE.is_on(error)
    assert error_marks.PLACE.of(error, "nowhere") == "nowhere"
    error_marks.PLACE.put(error, "line 1")
    assert error_marks.PLACE.of(error, "nowhere") == "line 1"


def test_no_other_module_probes_a_mark_by_its_name():
    quoted = re.compile(r"""["']happysim_(place|where|advice|waits|is_allowed)["']""")
    files = Path(happysim.__file__).parent.rglob("*.py")
    named = [file.name for file in files if quoted.search(file.read_text(encoding="utf-8"))]
    assert named == ["error_marks.py"]
