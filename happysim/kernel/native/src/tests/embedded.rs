//! The modules that call CPython's C API directly, run in an embedded interpreter with debug assertions.
//!
//! Their `unsafe` code can leak or drop a reference, or cast to the wrong type. So each test checks
//! results, bad input and reference counts.

use std::ffi::{CStr, CString};

use pyo3::prelude::*;
use pyo3::types::PyDict;

const PRELUDE: &CStr = cr#"
import gc, sys
from dataclasses import dataclass

def keeps_reference_counts(action, *objects):
    def counts():
        gc.collect()
        return [sys.getrefcount(each) for each in objects]
    action()
    before = counts()
    for _ in range(50):
        action()
    assert counts() == before, (before, counts())

def raises(action):
    try:
        action()
    except Exception:
        return True
    return False

TEXT = "".join(["not", " interned"])
"#;

/// Runs `code` with this build of the crate as `native`, which the Python package also imports.
fn run(code: &CStr) {
    static SET_UP: std::sync::Once = std::sync::Once::new();
    SET_UP.call_once(|| {
        Python::initialize();
        Python::attach(|py| {
            let globals = PyDict::new(py);
            globals.set_item("native", pyo3::wrap_pymodule!(crate::_native)(py)).unwrap();
            globals.set_item("root", concat!(env!("CARGO_MANIFEST_DIR"), "/../../..")).unwrap();
            let code = "import os, sys; os.environ.pop('HAPPYSIM_KERNEL', None); sys.path.insert(0, root); \
                        sys.modules['happysim.kernel._native'] = native; \
                        import happysim.content.freeze, happysim.programs.heap.fingerprint";
            py.run(&CString::new(code).unwrap(), Some(&globals), None).unwrap();
        });
    });
    // One at a time, because reference counts of shared objects are compared.
    static RUNNING: std::sync::Mutex<()> = std::sync::Mutex::new(());
    let _running = RUNNING.lock();
    Python::attach(|py| {
        let globals = PyDict::new(py);
        let native = py.import("sys")?.getattr("modules")?.get_item("happysim.kernel._native")?;
        globals.set_item("native", native)?;
        globals.set_item("__name__", "__main__")?;
        py.run(PRELUDE, Some(&globals), None)?;
        py.run(code, Some(&globals), None).inspect_err(|error| error.display(py))
    })
    .unwrap();
}

#[test]
fn the_codec_round_trips_values_and_keeps_reference_counts() {
    run(cr#"
from happysim.content.freeze import _CODEC as codec

@dataclass
class Box:
    item: object

value = [(TEXT, 1.5), {TEXT: Box(TEXT)}, ()]
frozen = (list, (tuple, TEXT, (float, (1.5).hex())), (dict, TEXT, (Box, TEXT)), (tuple,))
assert codec.freeze(value) == frozen
assert codec.thaw(frozen) == value
assert codec.can_freeze_fields({"field": value}, ("field",))
keeps_reference_counts(lambda: codec.thaw(codec.freeze(value)), TEXT, Box, value)
"#);
}

#[test]
fn the_codec_drops_a_half_built_value_cleanly() {
    run(cr#"
from happysim.content.freeze import _CODEC as codec

@dataclass
class Box:
    item: object

assert codec.freeze((TEXT, object(), TEXT)) is NotImplemented
keeps_reference_counts(lambda: codec.freeze((TEXT, object(), TEXT)), TEXT)
for malformed in [(), (Box,), (Box, TEXT, TEXT), (TEXT, TEXT)]:
    assert raises(lambda: codec.thaw(malformed)) or codec.thaw(malformed) is NotImplemented
    keeps_reference_counts(lambda: raises(lambda: codec.thaw(malformed)), TEXT, Box)
"#);
}

#[test]
fn the_codec_describes_atoms_as_ascii_does() {
    run(cr#"
from happysim.content.freeze import _CODEC as codec

for atom in [TEXT, "it's", "\u00e9", "\ud800", b"\xff", 2**80, -1, None]:
    assert codec.describe((list, atom)) == ascii([atom])
odd = "".join(["\u00e9", "'"])
keeps_reference_counts(lambda: codec.describe((list, odd, TEXT)), odd, TEXT)
"#);
}

#[test]
fn make_views_builds_each_view_once_and_reports_a_class_without_its_slot() {
    run(cr#"
class View:
    __slots__ = ("_at",)

class NoSlot:
    __slots__ = ()

class World:
    cells = (0,)

world, fields, views = World(), (TEXT,), {}
make = lambda views, kind: native.make_views(world, (0,), views, (kind,), [{0: fields}])
(view,) = make(views, View)
assert view._at == (world, 0, fields) and make(views, View)[0] is view
assert raises(lambda: make({}, NoSlot))
keeps_reference_counts(lambda: (make({}, View), raises(lambda: make({}, NoSlot))), world, fields, View, NoSlot)
"#);
}

#[test]
fn the_fingerprint_of_frames_futures_and_slots_equals_pythons() {
    run(cr#"
import asyncio
from happysim.programs.heap.fingerprint import Walk, with_walk

class Slotted:
    __slots__ = ("unset", "item")

async def waits(item):
    await asyncio.sleep(0)

loop, slotted = asyncio.new_event_loop(), Slotted()
slotted.item = TEXT
coroutine, future = waits(TEXT), type("Future", (asyncio.Future,), {})(loop=loop)
coroutine.send(None)
future.extra = TEXT

def encoded(walk):
    walk.all([coroutine, future, slotted, iter(map(str, [TEXT]))])
    return isinstance(walk, native.ContentWalk), bytes(walk.out)

assert with_walk(encoded, {}) == (True, encoded(Walk({}))[1])
keeps_reference_counts(lambda: with_walk(encoded, {}), TEXT, coroutine, future, slotted)
coroutine.close()
loop.close()
"#);
}

#[test]
fn stable_fields_finds_sets_after_its_dict_and_lists_were_rebuilt() {
    run(cr#"
from happysim.content.stable_set import StableSet
from happysim.sim.runtime.stable_fields import FieldsWithSets

@dataclass
class Node:
    items: object
    table: object
    happysim_fields = ("items", "table")

values = {"other": 0, "items": [TEXT], "table": {TEXT: (TEXT,)}}
fields = FieldsWithSets().of(Node, values)
assert type(fields._native) is native.StableFields

def change():
    for name in ["table", "other", "items"]:
        values[name] = values.pop(name)
    values["items"][:], values["table"][TEXT] = [TEXT] * 3, (TEXT,)
    fields.stabilise()
    values["items"][1:], values["table"][TEXT] = [TEXT, {TEXT}], ({TEXT},)
    fields.stabilise()
    assert type(values["items"][2]) is type(values["table"][TEXT][0]) is StableSet

keeps_reference_counts(change, TEXT, values["items"], values["table"])
"#);
}
