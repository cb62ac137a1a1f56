"""The text of a failed assertion, for each form of expression."""

import pytest

from happysim.spec.assertions.explanation import explain

PREAMBLE = """\
import math
class Box:
    size = 3
    def __repr__(self):
        return object.__repr__(self)
one, two, box, items = 1, 2, Box(), [1, 2]
"""

TEXTS = {
    "assert two < one <= two": "assert 2 < 1 <= two, where 2 = two; 1 = one",
    "assert one > 1 and two": "assert (1 > 1) and two, where 1 = one",
    "assert not (one == 2 or two)": "assert not ((1 == 2) or 2), where 1 = one; 2 = two",
    "assert -one >= one": "assert -1 >= 1, where 1 = one",
    "assert [one] == items[1:]": (
        "assert [1] == [2], where 1 = one; [2] = items[1:]; [1, 2] = items"
    ),
    "assert math.floor(two) is None": "assert 2 is None, where 2 = math.floor(two); 2 = two",
    "assert max(*items) != 2": "assert 2 != 2, where 2 = max(*items)",
    "assert type(one) is Box": "assert int is Box, where 1 = one",
    "assert box.size in items": (
        "assert 3 in [1, 2], where 3 = box.size; <Box> = box; [1, 2] = items"
    ),
    "assert [n for n in items if n > 2]": "assert [], where [] = [n for n in items if n > 2]",
    "assert any(n > 2 for n in items)": "assert False, where False = any(n > 2 for n in items)",
    "assert not any(n > 1 for n in items)": (
        "assert not True, where True = any(n > 1 for n in items); 2 = n"
    ),
    "assert not all(n for n in items)": "assert not True, where True = all(n for n in items)",
    "assert all(n < 2 and one for n in items)": (
        "assert False, where False = all(n < 2 and one for n in items); 2 = n"
    ),
    "assert (\n    one\n    + two\n) == 0": "assert 3 == 0, where 3 = one + two; 1 = one; 2 = two",
    "assert one == 1; assert two == 1": "assert 2 == 1, where 2 = two",
    "assert False, items": "[1, 2]: assert False",
    "assert False, f'{box}\\n  is wrong'": "<Box object> is wrong: assert False",
    "assert not [(box, 1), {2: box}, {box, 3}]": (
        "assert not [(<Box>, 1), {2: <Box>}, {3, <Box>}], where <Box> = box"
    ),
    "assert not [[[[[box]]]]]": "assert not [[[[<list>]]]], where <Box> = box",
    f"assert not '{'x' * 198}'": f"assert not '{'x' * 198}'",
    f"assert not '{'x' * 199}'": f"assert not '{'x' * 196}...",
    # A second evaluation would have another result, or raise.
    "assert next(iter(items)) == 2, 'first'": "assert next(iter(items)) == 2, 'first'",
    "rest = iter(items)\nassert sum(rest) == 9": "assert sum(rest) == 9",
    "assert items.append(3) or len(items) > 3": "assert items.append(3) or len(items) > 3",
    "assert items.remove(1)": "assert items.remove(1)",
    "raise AssertionError('by hand')": "by hand",
    "raise AssertionError": "an assertion failed in <module>",
}


@pytest.mark.parametrize("statement", TEXTS, ids=lambda statement: statement[:50])
def test_the_text_has_the_values_that_decided(tmp_path, statement):
    path = tmp_path / "checks.py"
    path.write_text(f"{PREAMBLE}{statement}\n")
    with pytest.raises(AssertionError) as caught:
        exec(compile(path.read_text(), str(path), "exec"), {"__name__": "m"})
    assert explain(caught.value).replace("m.Box", "Box") == TEXTS[statement]
