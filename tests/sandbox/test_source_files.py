"""Each reader of the user's source sees the present text of a file."""

from happysim.sandbox.source_files import definitions_of, source_line, source_of, syntax_of


def test_a_file_that_was_edited_is_read_again(tmp_path):
    path = tmp_path / "checks.py"
    path.write_text("assert one\n")
    assert syntax_of(str(path)).lines == [b"assert one"]
    path.write_text("assert (one\n")
    assert syntax_of(str(path)) is None


def test_an_earlier_text_is_available_until_the_next_refresh(tmp_path):
    path = tmp_path / "checks.py"
    path.write_text("one\n")
    assert source_line(str(path), 1) == "one\n"
    path.write_text("another\n")
    assert source_of(str(path), refreshes=False) == "one\n"
    assert [source_line(str(path), number) for number in range(3)] == ["", "another\n", ""]


def test_a_decorated_function_is_found_by_its_code():
    @staticmethod
    def decorated(): ...

    assert [node.name for node in definitions_of(decorated.__func__.__code__)] == ["decorated"]
