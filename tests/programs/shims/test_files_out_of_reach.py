"""A file whose content a run cannot have is an error that names it, and never a verdict."""

import logging

import pytest

from happysim import World, check, no_deadlock, program
from happysim.errors import HappysimError


def checked(main):
    return check(no_deadlock(lambda: World.of(program("p", main))), max_worlds=100)


def audit(path, delay=False):
    logger, handler = logging.getLogger("audit"), logging.FileHandler(path, delay=delay)
    logger.addHandler(handler)
    logger.warning("payment")
    logger.removeHandler(handler)
    handler.close()


def test_a_program_cannot_read_its_own_log_file(tmp_path):
    def main():
        audit(tmp_path / "audit.log")
        assert "payment" not in (tmp_path / "audit.log").read_text()

    with pytest.raises(HappysimError, match=r"audit\.log, which lacks its log records"):
        checked(main)


def test_it_can_read_other_files_beside_its_log(tmp_path):
    (tmp_path / "settings").write_text("on")

    def main():
        audit(tmp_path / "audit.log")
        assert (tmp_path / "settings").read_text() == "on"

    assert checked(main).holds


def test_a_file_that_is_being_iterated_is_rejected_only_if_it_is_used(tmp_path):
    (tmp_path / "rows.csv").write_text("name\nann\nbob\n")
    with (tmp_path / "rows.csv").open() as rows:
        next(rows)
        assert checked(lambda: rows is None).holds
        with pytest.raises(HappysimError, match=r"rows\.csv, which was being iterated"):
            checked(lambda: list(rows))
        assert list(rows) == ["ann\n", "bob\n"]


@pytest.mark.parametrize("delay", [False, True])
def test_a_program_cannot_tell_from_the_status_of_its_log_file_that_it_is_empty(delay, tmp_path):
    path = tmp_path / "audit.log"

    def has_no_size():
        audit(path)
        assert path.stat().st_size == 0

    def does_not_exist():
        audit(path, delay=True)
        assert not path.exists()

    with pytest.raises(HappysimError, match=r"audit\.log, which lacks its log records"):
        checked(does_not_exist if delay else has_no_size)


def test_a_program_that_may_list_its_log_files_has_no_proof(tmp_path):
    def main():
        audit(tmp_path / "audit.log", delay=True)
        assert not list(tmp_path.iterdir())

    assert "log files got no records" in checked(main).reason


def test_a_program_may_ask_whether_its_log_file_exists(tmp_path):
    def main():
        audit(tmp_path / "audit.log")
        assert (tmp_path / "audit.log").is_file()
        assert tmp_path.stat().st_size >= 0

    assert checked(main).holds
