"""pycrdt 0.14.13, without happysim: a document that has applied four inserts shows three."""

from pycrdt import Doc, Text

writer, reader = Doc(client_id=1), Doc(client_id=2)
written, read = writer.get("text", type=Text), reader.get("text", type=Text)
updates = []
for index, letter in (0, "w"), (1, "x"), (0, "y"), (3, "z"):
    before = writer.get_state()
    written.insert(index, letter)
    updates.append(writer.get_update(before))
for number in 0, 2, 3, 1:
    reader.apply_update(updates[number])
print(f"the writer has {written}, and the reader has {read}")
assert (str(written), str(read)) == ("ywxz", "ywx")
