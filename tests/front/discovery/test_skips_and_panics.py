"""A file or scenario that skips itself or panics does not end the check of the others."""

import json

import pytest

STATED = "\n@always(counting)\ndef small(world):\n    return world['a'].n < 4\n"
SKIP = "pytest.importorskip('not_installed_here')"
PANIC = "raise BaseException('not_installed_here')"
LONG = ("--for", "60s", "--workers", "1", "--markdown", "page.md")


def statuses(said):
    return {result["name"]: result["status"] for result in json.loads(said.out)["results"]}


def test_a_file_that_skips_itself_is_listed(project):
    project.count("some/optional.py", f"import pytest\n{SKIP}\n")
    project.count("some/plain.py", STATED)
    said = project.run("check", "some")
    assert said.code == 0
    assert "1 skipped" in said.flat
    assert "not_installed_here" in said.flat
    said = project.run("check", "some", "--json", *LONG)
    assert (said.code, statuses(said)) == (0, {"optional.py": "skipped", "small": "passed"})
    assert "optional.py" in project.files()["page.md"]
    assert project.run("check", "some/optional.py").code == 2


@pytest.mark.parametrize("options", [(), LONG], ids=["plain", "long"])
@pytest.mark.parametrize(
    "code",
    [PANIC, f"def counting(): {PANIC}", f"def counting(): {SKIP}", "def counting(): sys.exit(4)"],
)
def test_a_base_exception_is_the_error_of_one_file_or_scenario(project, code, options):
    project.count("some/bad.py", f"import pytest, sys\n{code}\n" + STATED.replace("small", "bad"))
    project.count("some/plain.py", STATED)
    said = project.run("check", "some", "--json", *options)
    assert (said.code, statuses(said).get("small")) == (2, "passed")
    assert len(json.loads(said.out)["errors"]) == 1
