//! Frozen values as text.

use std::fmt::Write;

use super::*;

impl Codec {
    /// As `describe` of `describe.py`.
    pub(super) fn text(&self, frozen: &Bound<'_, PyAny>) -> PyResult<String> {
        let mut text = String::with_capacity(64);
        self.describe_into(frozen, DEPTH_MAX, &mut text)?;
        Ok(text)
    }

    /// Adds a frozen value as text; what is not known here Python describes.
    pub(super) fn describe_into(&self, frozen: &Bound<'_, PyAny>, depth: u32, into: &mut String) -> PyResult<()> {
        if class_of(frozen) != &raw mut ffi::PyTuple_Type as usize {
            return atom(frozen, into);
        }
        // SAFETY: its class is `tuple`.
        let parts = unsafe { frozen.cast_unchecked::<PyTuple>() };
        let known = self.known(&parts.get_item(0)?)?;
        let count = parts.len() - 1;
        let (open, close) = match &known.kind {
            Kind::Bool | Kind::Name => return atom(&parts.get_item(1)?, into),
            _ if depth == 0 => return self.describe_in_python(frozen, into),
            Kind::List => ("[", "]"),
            Kind::Tuple if count == 1 => ("(", ",)"),
            Kind::Tuple => ("(", ")"),
            Kind::Set if count == 0 => ("set(", ")"),
            Kind::FrozenSet if count == 0 => ("frozenset(", ")"),
            Kind::Set | Kind::Dict => ("{", "}"),
            Kind::FrozenSet => ("frozenset({", "})"),
            Kind::Fields { names, .. } if names.len() == count => {
                into.push_str(&known.name);
                ("(", ")")
            }
            _ => return self.describe_in_python(frozen, into),
        };
        into.push_str(open);
        for (at, part) in parts.iter_borrowed().skip(1).enumerate() {
            match &known.kind {
                Kind::Dict if at % 2 == 1 => into.push_str(": "),
                _ if at > 0 => into.push_str(", "),
                _ => {}
            }
            if let Kind::Fields { names, .. } = &known.kind {
                into.push_str(names[at].bind(frozen.py()).to_str()?);
                into.push('=');
            }
            self.describe_into(&part, depth - 1, into)?;
        }
        into.push_str(close);
        Ok(())
    }

    fn describe_in_python(&self, frozen: &Bound<'_, PyAny>, into: &mut String) -> PyResult<()> {
        let text = self.describe.bind(frozen.py()).call1((frozen,))?;
        into.push_str(text.cast::<PyString>()?.to_str()?);
        Ok(())
    }
}

/// Adds what is no tuple as text, as `ascii` does.
fn atom(value: &Bound<'_, PyAny>, into: &mut String) -> PyResult<()> {
    if class_of(value) == &raw mut ffi::PyUnicode_Type as usize {
        // SAFETY: its class is `str`.
        let text = unsafe { value.cast_unchecked::<PyString>() }.to_str();
        let plain = |byte: u8| (b' '..=b'~').contains(&byte) && byte != b'\'' && byte != b'\\';
        // A text with half of a surrogate pair is no UTF-8.
        if let Some(text) = text.ok().filter(|text| text.bytes().all(plain)) {
            into.push('\'');
            into.push_str(text);
            into.push('\'');
            return Ok(());
        }
    }
    if value.is_none() {
        into.push_str("None");
        return Ok(());
    }
    if class_of(value) == &raw mut ffi::PyLong_Type as usize {
        if let Ok(number) = value.extract::<i64>() {
            let _ = write!(into, "{number}");
            return Ok(());
        }
    }
    // SAFETY: a new reference to text, or null with an error set.
    let text = unsafe { Bound::from_owned_ptr_or_err(value.py(), ffi::PyObject_ASCII(value.as_ptr())) }?;
    into.push_str(text.cast::<PyString>()?.to_str()?);
    Ok(())
}
