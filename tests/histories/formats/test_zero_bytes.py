"""A crash leaves zero bytes in place of calls, and one of those may have been a violation."""

import pytest

from happysim.histories.recording import FileError
from tests.histories.recorded import verdict

# The header, and the form of a call.
FORMS = {
    "csv": ("op,value,start,end\n", "{},{},{},{}\n"),
    "json": ("\n", '{{"op": "{}", "value": {}, "start": {}, "end": {}}}\n'),
    "edn": ("\n", "{{:f :{}, :value {}, :start {}, :end {}}}\n"),
}


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("is_last", [False, True])
def test_a_history_with_a_lost_call_is_an_error(tmp_path, form, is_last):
    header, call = FORMS[form]
    start = header + call.format("write", 1, 0, 1)
    violation = call.format("read", 2, 2, 3)
    end = "" if is_last else call.format("read", 1, 4, 5)
    assert verdict(tmp_path, start + violation + end) == "not"
    with pytest.raises(FileError, match="line 3: it has zero bytes"):
        verdict(tmp_path, start + "\0" * len(violation) + end)


def test_a_string_of_edn_may_have_a_zero_byte(tmp_path):
    call = FORMS["edn"][1]
    history = call.format("write", '"a\0b"', 0, 1) + call.format("read", '"ab"', 2, 3)
    assert verdict(tmp_path, history) == "not"
