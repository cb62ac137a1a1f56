"""Which containers a stub may stand for: only those whose use needs a single element."""

from types import SimpleNamespace

import pytest

from happysim.step.element_sites import Sites
from happysim.step.element_stub import DICT, FROZENSET, LIST, SET, TUPLE

SETS = SET | FROZENSET
ALL = TUPLE | LIST | DICT | SETS


@pytest.mark.parametrize(
    ("statement", "kinds"),
    [
        ("return self.field[key]", TUPLE | LIST | DICT),
        ("return self.field[key + self.offset]", TUPLE | LIST | DICT),
        ("self.field[key] = 1", LIST | DICT),
        ("self.field[key] += 1", LIST | DICT),
        ("del self.field[key]", DICT),
        ("return key in self.field", DICT | SETS),
        ("return not self.field", ALL),
        ("return len(self.field)", ALL),
        ("self.field.append(key)", LIST),
        ("self.field.add(key)", SET),
        ("self.field |= {key}", SETS),
        ("self.field -= {key}", SETS),
        ("self.field = self.field | {key}", SETS),
        ("self.field = self.field - {key}", SETS),
        ("self.field &= {key}", 0),
        ("self.other = self.field | {key}", 0),
        ("key.field = self.field | {key}", 0),
        ("self.field.clear()", 0),
        ("return key[self.field]", 0),
        ("return sorted(self.field)", 0),
        ("return self.field", 0),
    ],
    ids=str,
)
def test_a_load_gets_a_stub_only_if_that_can_do_what_follows(statement, kinds):
    scope = {}
    exec(f"def handler(self, key):\n    {statement}", scope)
    code = scope["handler"].__code__
    sites = Sites().add(
        id(code), SimpleNamespace(f_code=code, f_globals={}, f_builtins={"len": len})
    )
    assert [found for site, found in sites.items() if site and site[1] == "field"] == [kinds]
