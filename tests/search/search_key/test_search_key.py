"""The key of a search changes with all that the search can reach, and with little else."""

from __future__ import annotations

import csv
import json
import os
import subprocess
import sys
import warnings
from contextlib import contextmanager
from pathlib import Path

import pytest

from happysim import always, bfs, check
from happysim.search.search_key import CannotKey, SearchKey, installed, key_of
from happysim.search.search_key.object_state import state_of
from properties.support.sizes import sized
from tests.styles.table import PROPERTIES
from tests.support.keyed_designs import DESIGNS, key_of_design, loaded

# These take long to import or to search.
_COSTLY = {"numpy", "pydantic", "protobuf", "suite of a CRDT", "suite of a connected object"}
_NAMES = [pytest.param(name, marks=[pytest.mark.slow] * (name in _COSTLY)) for name in DESIGNS]
# These also show that a new import alone does not change the key.
_LOADED_TWICE = [*DESIGNS][:: sized(4, 1)]


@pytest.fixture
def kernel():
    """Run each test once, instead of on both kernels."""


@pytest.mark.parametrize("name", _NAMES)
def test_a_change_that_the_search_can_reach_changes_the_key(name, monkeypatch):
    if not name.startswith("patched"):  # Looking for patches reads each module of this process.
        monkeypatch.setattr(installed, "patches_of_happysim", dict)
        monkeypatch.setattr(installed, "patches_of", lambda packages: {})
    key = key_of_design(DESIGNS[name], 1)
    if name in _LOADED_TWICE:
        assert key_of_design(DESIGNS[name], 1).change_since(key) == ""
    assert key_of_design(DESIGNS[name], 2).digest != key.digest


@pytest.mark.slow
@pytest.mark.parametrize("name", DESIGNS)
def test_a_search_does_not_change_its_key(name):
    with loaded(DESIGNS[name]) as properties:
        scenario = properties[0].scenario
        key = key_of(scenario, properties)
        _ = check(properties[0], max_worlds=20, seconds=1)
        assert key_of(scenario, properties).change_since(key) == ""
        assert key_of(scenario.afresh(), properties).change_since(key) == ""


@pytest.mark.slow
@pytest.mark.parametrize("row", PROPERTIES, ids=lambda row: row.names)
def test_no_kind_of_property_has_its_memo_in_the_key(row):
    prop = row.over("plain", row.correct)
    key = key_of(prop.scenario, [prop])
    _ = check(prop, max_worlds=200)
    assert key_of(prop.scenario, [prop]).change_since(key) == ""


def _keys_in_new_process(names, hash_seed, *flags):
    command = [sys.executable, *flags, "-m", "tests.support.keyed_designs", *names]
    environment = {**os.environ, "PYTHONHASHSEED": str(hash_seed)}
    printed = subprocess.check_output(command, env=environment, cwd=Path(__file__).parents[3])
    return {name: SearchKey(parts) for name, parts in json.loads(printed).items()}


@pytest.mark.slow
def test_keys_do_not_depend_on_the_process_the_hash_seed_or_the_order():
    first = _keys_in_new_process(DESIGNS, 1)
    second = _keys_in_new_process(reversed(DESIGNS), 2)
    changes = {name: second[name].change_since(first[name]) for name in DESIGNS}
    assert changes == dict.fromkeys(DESIGNS, "")
    optimized = _keys_in_new_process(["constant"], 1, "-O")
    assert optimized["constant"].change_since(first["constant"]) == "Python has changed"


def test_a_value_that_no_code_reaches_is_not_walked():
    design = "def step(): return len(keyed_helpers.TABLE)"
    other = "class Other(Node):\n    count: int = 2\n\n"
    assert key_of_design(other + design, 2) == key_of_design(design, 1)


def test_a_change_is_named():
    design = "def step(): return keyed_helpers.step_one()"
    change = key_of_design(design, 2).change_since(key_of_design(design, 1))
    assert change == "keyed_helpers.step_one has changed"


@pytest.mark.parametrize("decorator", ["cache", "lru_cache"])
def test_a_filled_cache_is_not_named_as_a_change_of_its_function(decorator):
    design = f"@functools.{decorator}\ndef size(): return $N\ndef step(): return size()\n"
    filled = key_of_design(design + "size()", 1)
    change = key_of_design(design, 1).change_since(filled)
    assert change == "the content of the cache of keyed_design.size has changed"
    assert key_of_design(design, 2).change_since(filled) == "keyed_design.size has changed"


def test_options_are_keyed_by_value():
    with loaded("") as properties:
        scenario = properties[0].scenario
        key = key_of(scenario, properties, bfs(), b"a")
        assert key_of(scenario, properties, bfs(), b"a") == key
        other = key_of(scenario, properties, bfs(), b"b")
        assert other.change_since(key) == "an option has changed"


def test_a_filter_that_makes_warnings_raise_is_in_the_key():
    with warnings.catch_warnings():
        warnings.resetwarnings()
        key = key_of_design("")
        warnings.simplefilter("error")
        assert key_of_design("").change_since(key) == "a warning filter has changed"


def test_the_files_of_a_package_include_its_data_but_not_its_bytecode(tmp_path, monkeypatch):
    package = tmp_path / "keyed_library"
    (package / "__pycache__").mkdir(parents=True)
    (package / "table.csv").write_text("1")
    monkeypatch.syspath_prepend(tmp_path)
    files_digest = installed.files_digest.__wrapped__
    before = files_digest("keyed_library")
    (package / "__pycache__" / "any.pyc").touch()
    assert files_digest("keyed_library") == before
    (package / "table.csv").write_text("22")
    assert files_digest("keyed_library") != before


def test_happysim_has_no_key_if_its_files_are_newer_than_its_import(monkeypatch):
    monkeypatch.setattr(installed, "IMPORTED_AT_NS", 0)
    with pytest.raises(CannotKey, match="since it was imported"):
        installed.files_digest.__wrapped__("happysim")


@pytest.mark.parametrize(
    ("design", "reason"),
    [
        ("from os import stat\ndef step(): return stat('step')", "holds stat"),
        ("import linecache\ndef step(): return linecache.getline('step', 1)", "linecache"),
        ("with open(os.devnull) as FILE: step = FILE.read", "holds a TextIOWrapper"),
        ("def step(): return __import__('keyed_late').STEP", "__import__"),
        ("def step(): return sys.modules['keyed_helpers'].STEP", "step may use sys.modules"),
        ("def step(): return sys._getframe().f_globals['STEP']", "f_globals"),
        ("SIZES = (size for size in [1])\ndef step(): return next(SIZES)", "holds a generator"),
        ("def pair(): return World.of(Counter('a'), allows=['network'])", "allows network"),
        ("def pair(): return World.of(Counter('a', count=os.urandom(1)[0]))", "is random"),
    ],
)
def test_code_whose_reads_cannot_be_observed_has_no_key(design, reason):
    with pytest.raises(CannotKey, match=reason):
        key_of_design(design)


@pytest.mark.parametrize("module", ["math", "keyed_helpers"])
@pytest.mark.parametrize(
    "design",
    [
        "def step(name): return getattr(MODULE, name, 0)",
        "def step(name): return getattr(MODULE, 'step_' + name)",
        "def step(name): return hasattr(MODULE, name)",
        "def step(name): return vars(MODULE)[name]",
        "def step(name): return MODULE.__dict__[name]",
        "def step(name): return getattr(MODULE, '__dict__')[name]",
        "def step(name): return operator.attrgetter(name)(MODULE)",
        "def step(name): return functools.reduce(getattr, name.split('.'), MODULE)",
        "def read(owner, name): return getattr(owner, name)\ndef step(): return read(MODULE, 'a')",
        "def owner(): return MODULE\ndef step(name): return getattr(owner(), name)",
        "def step(name, owner=MODULE): return getattr(owner, name)",
        "def step(name):\n    alias = MODULE\n    return getattr(alias, name)",
        "def step(name):\n    import MODULE as alias\n    return [vars(alias) for _ in name]",
        "ALIAS = MODULE\ndef step(name): return getattr(ALIAS, name)",
        "OWNERS = [MODULE]\ndef step(name): return OWNERS[0].__dict__[name]",
        "class Settings: owner = MODULE\ndef step(name): return getattr(Settings.owner, name)",
        "step = (lambda owner: lambda name: getattr(owner, name))(MODULE)",
        "step = functools.partial(getattr, MODULE)",
        "READ = operator.attrgetter('a')\ndef step(owner=MODULE): return READ(owner)",
        "read = getattr\ndef step(name): return read(MODULE, name)",
    ],
)
def test_a_module_that_is_read_by_a_computed_name_has_no_key(design, module):
    with pytest.raises(CannotKey, match="computed name") as raised:
        key_of_design(design.replace("MODULE", module))
    assert f"the module {module}" in str(raised.value)


@pytest.mark.parametrize(
    ("design", "reason"),
    [
        ("def size(module): return module.tau\ndef step(): return size(math)", "module math"),
        ("def step(name): return getattr(os.path, name)", "module .*path"),
        ("def step(name):\n    from os import path\n    return vars(path)", "module .*path"),
        ("import importlib\ndef step(name): return importlib.import_module(name)", "import_module"),
        ("from importlib import import_module as step", "import_module"),
        ("def step(name):\n    from importlib import import_module", "import_module"),
        ("from sys import modules\ndef step(name): return modules[name]", "modules"),
        ("def step(name): return globals()[name]", "step uses globals"),
        ("def step(name): return eval('math.' + name)", "step uses eval"),
    ],
)
def test_a_module_that_the_walk_cannot_follow_has_no_key(design, reason):
    with pytest.raises(CannotKey, match=reason):
        key_of_design(design)


def _has_rewritten_asserts(world):
    assert os.path.normcase(os.sep)
    assert sys.maxsize > getattr(world["a"], os.name, 0)


def test_a_variable_that_a_library_looks_up_by_its_name_is_in_the_key(tmp_path, monkeypatch):
    library = tmp_path / "site-packages" / "keyed_finder.py"
    library.parent.mkdir()
    library.write_text(
        "def find(module, name):\n    import sys\n    return vars(sys.modules[module])[name]\n"
    )
    monkeypatch.syspath_prepend(library.parent)
    design = "from keyed_finder import find\nSIZE = $N\ndef step(): return find(__name__, 'SIZE')"
    try:
        assert key_of_design(design, 1).digest != key_of_design(design, 2).digest
    finally:
        sys.modules.pop("keyed_finder", None)


def test_a_module_in_an_assert_of_a_test_file_does_not_escape():
    with loaded("") as (prop,):
        checked = always(prop.scenario.function)(_has_rewritten_asserts)
        assert "sys.maxsize" in key_of(checked.scenario, [checked]).parts


def test_a_scenario_may_read_a_file_because_its_states_are_keyed(tmp_path):
    file = tmp_path / "count"
    count = f"int(pathlib.Path({str(file)!r}).read_text())"
    design = f"def pair(): return World.of(Counter('a', count={count}))"
    file.write_text("1")
    key = key_of_design(design)
    file.write_text("2")
    assert key_of_design(design).change_since(key) == "the scenario has changed"


@pytest.mark.parametrize("kind", ["pathlib.Path", "str"])
def test_a_path_that_only_the_scenario_reads_is_not_in_the_key(tmp_path, kind):
    design = (
        "def pair(file):\n"
        "    return World.of(Counter('a', count=len(pathlib.Path(file).read_text())))\n"
        f"checked = always(pair, file={kind}({str(tmp_path / '$N')!r}))(lambda world: True)"
    )
    (tmp_path / "1").write_text("a")
    (tmp_path / "2").write_text("a")
    (tmp_path / "3").write_text("aa")
    key = key_of_design(design, 1)
    assert key_of_design(design, 2).change_since(key) == ""
    assert key_of_design(design, 3).change_since(key) == "the scenario has changed"


def test_a_changed_argument_is_named():
    design = "checked = always(lambda size: pair(), size=$N)(lambda world: True)"
    change = key_of_design(design, 2).change_since(key_of_design(design, 1))
    assert change == "the argument size has changed"


def test_an_error_of_the_walk_names_its_place():
    design = (
        "class Lazy(pathlib.PurePosixPath):\n"
        "    def __str__(self): raise KeyError\n"
        "LAZY = Lazy()\n"
        "def step(): return LAZY is None"
    )
    with pytest.raises(CannotKey, match=r"reading keyed_design\.LAZY raised KeyError"):
        key_of_design(design)


def test_a_function_from_cython_need_not_name_its_module():
    compiled = pytest.importorskip("yaml._yaml")
    functions = [value for value in vars(compiled).values() if "cython" in type(value).__name__]
    assert functions
    for function in functions:
        _, (module, _) = state_of(function)
        assert module is compiled


def test_code_that_can_reach_a_compiled_library_has_no_key():
    pytest.importorskip("markupsafe._speedups")
    design = "from markupsafe import _speedups\ndef step(): return _speedups._escape_inner('<')"
    with pytest.raises(CannotKey, match=r"compiled module markupsafe\._speedups"):
        key_of_design(design)


def test_a_saved_key_has_no_values_and_its_damage_is_noticed():
    key = key_of_design("PASSWORD = 'swordfish'\ndef step(): return len(PASSWORD)")
    text = json.dumps(key.to_json())
    assert "swordfish" not in text
    assert SearchKey.from_json(json.loads(text)) == key
    for damaged in (None, [], {}, {"parts": 1}, json.loads(text.replace("Python", "Jython"))):
        with pytest.raises(ValueError, match="damaged"):
            SearchKey.from_json(damaged)


def test_a_context_manager_that_decorates_a_function_is_keyed_by_its_arguments():
    design = (
        "import contextlib\n"
        "@contextlib.contextmanager\n"
        "def limited(most): yield\n"
        "@limited(7)\n"
        "def step(): return 1\n"
    )
    assert key_of_design(design, 1) != key_of_design(design.replace("7", "8"), 1)


@pytest.mark.parametrize(
    "codec",
    [
        "msgspec.defstruct('Sized', [('size', int, $N)])",
        "msgspec.defstruct('Sized', [], omit_defaults=$N == 1)",
        "msgspec.json.Decoder(typing.Annotated[int, msgspec.Meta(le=$N)])",
        "msgspec.msgpack.Encoder(enc_hook=lambda value: $N)",
    ],
)
def test_the_options_of_msgspec_are_in_the_key(codec):
    pytest.importorskip("msgspec")
    design = f"import msgspec\nCODEC = {codec}\ndef step(): return bool(CODEC)"
    assert key_of_design(design, 1) == key_of_design(design, 1) != key_of_design(design, 2)


def test_a_result_that_was_memoized_under_a_patch_changes_the_key():
    design = (
        "def base(): return 1\n"
        "@functools.cache\n"
        "def size(extra): return base() + extra\n"
        "def step(): return size(0)\n"
    )
    patched = design + "real, base = base, lambda: 2\nsize(0)\nbase = real\n"
    assert key_of_design(patched, 1).digest != key_of_design(design + "size(0)", 1).digest


def test_code_that_reads_a_metric_has_no_key():
    pytest.importorskip("opentelemetry.metrics")
    design = (
        "from opentelemetry.metrics import NoOpCounter\n"
        "COUNTER = NoOpCounter('steps')\n"
        "def step(): return COUNTER.{}\n"
    )
    key_of_design(design.format("add(1)"), 1)
    with pytest.raises(CannotKey, match="metric"):
        key_of_design(design.format("collect()"), 1)


@contextmanager
def dialect_with(delimiter):
    csv.register_dialect("keyed", delimiter=delimiter)
    try:
        yield
    finally:
        csv.unregister_dialect("keyed")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("module", "name", "setting"),
    [
        ("attrs", "define", lambda attrs: attrs.validators.disabled()),
        ("numpy", "sum", lambda numpy: numpy.printoptions(precision=2)),
        ("csv", "reader", lambda _: dialect_with(";")),
    ],
)
def test_a_setting_of_a_trusted_library_is_in_the_key(module, name, setting):
    design = f"import {module}\ndef step(): return {module}.{name} is None\n"
    library = pytest.importorskip(module)
    key = key_of_design(design)
    with setting(library):
        assert key_of_design(design).digest != key.digest
    assert key_of_design(design).digest == key.digest
