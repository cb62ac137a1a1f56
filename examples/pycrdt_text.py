"""Check a published CRDT library: the text type of pycrdt, the Python binding of Yrs (Yjs).

Run it with `pip install pycrdt` and `happysim check pycrdt_text.py`.

A document lives in Rust, so it cannot be copied or hashed. happysim rebuilds each state by
repeating the calls that led to it.
"""

from collections.abc import Callable, Iterable
from typing import Any

from pycrdt import Doc, Text

from happysim import must_break, suites


class Editor:
    """A document with one text. Each edit returns its update, as bytes."""

    def __init__(self, letter: str, client_id: int | None = None) -> None:
        self.letter = letter
        self.doc: Doc[Text] = Doc(client_id=client_id or ord(letter))

    def value(self) -> str:
        return str(self.doc.get("text", type=Text))

    def edit(self, choose: Callable[[Iterable[Any]], Any]) -> bytes:
        """Insert this editor's letter anywhere, or delete any character."""
        text, before = self.doc.get("text", type=Text), self.doc.get_state()
        if choose(["insert", "delete"]) == "insert":
            text.insert(choose(range(len(text) + 1)), self.letter)
        else:
            del text[choose(range(len(text)))]
        return self.doc.get_update(before)

    def apply(self, update: bytes) -> None:
        self.doc.apply_update(update)


# Yjs promises convergence in any order of delivery too. With delivery="any", the random runs find
# four inserts of which pycrdt 0.14.13 loses one.
text = suites.op_crdt(Editor, updates=Editor.edit, operations=2)

# Two editors with one client id give their edits the same identifiers, and never converge.
shared_client_id = [
    must_break(each)
    for each in suites.op_crdt(
        lambda letter: Editor(letter, client_id=1), updates=Editor.edit, replicas=2, operations=2
    )
]
