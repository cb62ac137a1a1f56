"""The text of a failed assertion, for each form of expression."""

import pytest

from happysim.spec.assertions.explanation import explain

PREAMBLE = """\
import enum, math
Color = enum.Enum('Color', 'RED BLUE')
class Box:
    size = 3
    def __repr__(self):
        return object.__repr__(self)
one, two, box, items = 1, 2, Box(), [1, 2]
color, is_done, long = Color.BLUE, False, 'x' * 199
log, other = [*range(100), 'a'], [*range(100), 'b']
mixed, deep = [(box, 1), {2: box}, {box, 3}], [[[[[box]]]]]
"""

# By statement, the clauses that follow it.
CLAUSES = {
    "assert two < one <= two": "two = 2; one = 1",
    "assert one == 1 and two == 1 and items": "two = 2",
    "assert one == 2 or two == 1": "one = 1; two = 2",
    "assert not (one == 2 or two)": "two = 2",
    "assert not isinstance(box.size, int) or box.size == 2": "box.size = 3",
    "assert -one >= one": "one = 1",
    "assert [one] == items[1:]": "one = 1; items[1:] = [2]",
    "assert items[one] == 1": "items[one] = 2; one = 1",
    "assert math.floor(two) is None": "math.floor(two) = 2; two = 2",
    "assert max(*items) != 2": "max(*items) = 2; items = [1, 2]",
    "assert items.count(one) > 1": "items.count(one) = 1; items = [1, 2]; one = 1",
    "assert type(one) is Box": "type(one) = int; one = 1",
    "assert box is None": "box = <Box>",
    "assert box.size in items": "box.size = 3; items = [1, 2]",
    "assert color is Color.RED": "color = Color.BLUE",
    "assert [n for n in items if n > 2]": "[n for n in items if n > 2] = []; items = [1, 2]",
    "assert any(n > 2 for n in items)": "items = [1, 2]",
    "assert not any(n > 1 for n in items)": "n = 2",
    "assert not all(n for n in items)": "items = [1, 2]",
    "assert all(n < 2 and one for n in items)": "n = 2",
    "assert not mixed": "mixed = [(<Box>, 1), {2: <Box>}, {3, <Box>}]",
    "assert not deep": "deep = [[[[<list>]]]]",
    "assert log == other": (
        "log = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, ..., 92, 93, 94, 95, 96, 97, 98, 99, 'a']; "
        "other = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, ..., 92, 93, 94, 95, 96, 97, 98, 99, 'b']"
    ),
    "assert not long": f"long = '{'x' * 196}...",
}
TEXTS = {
    **{statement: f"{statement}, where {clauses}" for statement, clauses in CLAUSES.items()},
    "assert (\n    one  # first\n    + two\n) == 0": (
        "assert one + two == 0, where one + two = 3; one = 1; two = 2"
    ),
    "assert one == 1; assert two == 1": "assert two == 1, where two = 2",
    "assert is_done": "assert is_done",
    "assert False, items": "[1, 2]: assert False",
    "assert False, f'{box}\\n  is wrong'": "<Box object> is wrong: assert False",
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
