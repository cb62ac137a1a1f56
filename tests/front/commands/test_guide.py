"""`happysim guide` prints the manual. `tests/test_docs.py` runs the code of its pages."""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest

from happysim.front.cli import main
from happysim.front.commands import guide as guide_command
from happysim.front.manual import manual_files

ROOT = Path(__file__).parents[3]


@pytest.fixture
def guide(capsys):
    def printed(*words):
        assert main(["guide", *words]) == 0
        return capsys.readouterr().out

    return printed


def test_the_guide_is_short_and_has_no_marks_for_tests(guide):
    text = guide()
    assert len(text.split()) < 1600
    assert "<!-- run -->" not in text


def test_the_help_names_the_guide(capsys):
    with pytest.raises(SystemExit):
        main(["--help"])
    assert "`happysim guide`" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("name", "path"),
    [
        ("faults", "docs/faults.md"),
        ("traces", "docs/traces.md"),
        ("details/traces", "docs/details/traces.md"),
        ("searches", "docs/details/searches.md"),
        ("docs/tutorial.md", "docs/tutorial.md"),
        ("../nodes.md#state", "docs/nodes.md"),
        ("coming_from", "docs/coming-from.md"),
        ("changelog", "CHANGELOG.md"),
        ("readme", "README.md"),
        ("peterson", "examples/specifications/peterson.py"),
    ],
)
def test_a_name_may_lack_its_folder_and_its_suffix(guide, name, path):
    first_line = (ROOT / path).read_text(encoding="utf-8").splitlines()[0]
    assert guide(name).splitlines()[0] == first_line


def test_an_example_is_printed_unchanged(guide):
    source = ROOT / "examples" / "custom_protocol" / "bank.py"
    assert guide("bank") == source.read_text(encoding="utf-8")


def test_the_list_names_each_page_and_example_and_each_name_means_its_own_file(guide):
    listed = re.findall(r"^  (\S+)", guide("--list"), re.MULTILINE)
    files = manual_files(ROOT)
    assert sorted(listed) == sorted(file.name for file in files)
    assert {"guide", "details/traces", "examples/stale_read.edn"} <= set(listed)
    for file in files:
        assert guide_command._named(file.name, files) == file


def test_the_name_of_a_folder_lists_its_files(guide):
    listed = re.findall(r"^  examples/job_queue/(\S+)", guide("job_queue"), re.MULTILINE)
    assert listed == ["model.py", "pytest.ini", "service.py", "test_job_queue.py"]
    assert "examples/paxos.py" in guide("examples")


def test_a_link_between_two_pages_of_a_folder_names_that_folder(guide, tmp_path, monkeypatch):
    (tmp_path / "docs" / "details").mkdir(parents=True)
    (tmp_path / "docs" / "guide.md").write_text("# Guide\n")
    (tmp_path / "docs" / "details" / "a.md").write_text("[b](b.md#x), [guide](../guide.md)\n")
    monkeypatch.setattr(guide_command, "manual_root", lambda: tmp_path)
    assert guide("a") == "[b](details/b.md#x), [guide](guide.md)\n"


@pytest.mark.slow
def test_each_page_that_the_package_or_the_manual_tells_to_print_exists():
    files = manual_files(ROOT)
    paths = [*(ROOT / "happysim").rglob("*.py"), *(ROOT / file.path for file in files)]
    texts = [path.read_text(encoding="utf-8") for path in paths]
    names = set(re.findall(r"(?:`|: |\$ )happysim guide ([a-z][\w/.-]*\w)", "\n".join(texts)))
    assert names
    assert [name for name in names if not guide_command._named(name, files)] == []


@pytest.mark.parametrize(
    ("name", "advice"), [("fault", "did you mean faults?"), ("fsync", "mention it most: faults")]
)
def test_an_unknown_name_gets_advice(capsys, name, advice):
    assert main(["guide", name]) == 2
    printed = capsys.readouterr()
    assert printed.out == ""
    assert advice in printed.err
    assert "--list" in printed.err


@pytest.mark.slow
def test_a_wheel_that_is_built_from_the_sdist_has_the_manual(tmp_path, monkeypatch):
    pytest.importorskip("setuptools_rust")
    source = tmp_path / "source"
    ignored = shutil.ignore_patterns("__pycache__", "target", "_native.*")
    for folder in ("happysim", "docs", "examples"):
        shutil.copytree(ROOT / folder, source / folder, ignore=ignored)
    for path in [*ROOT.glob("*.md"), *ROOT.glob("*.toml"), ROOT / "setup.py", ROOT / "MANIFEST.in"]:
        shutil.copy(path, source)
    monkeypatch.setenv("PATH", "")  # Without cargo, the native kernel is left out.
    monkeypatch.delenv("PYTHONPATH", raising=False)

    def build(kind, folder):
        code = f"from setuptools import build_meta; build_meta.build_{kind}({str(tmp_path)!r})"
        subprocess.run([sys.executable, "-c", code], cwd=folder, check=True, capture_output=True)

    build("sdist", source)
    (sdist,) = tmp_path.glob("*.tar.gz")
    subprocess.run([sys.executable, "-m", "tarfile", "-e", sdist, tmp_path], check=True)
    build("wheel", tmp_path / sdist.name.removesuffix(".tar.gz"))
    (wheel,) = tmp_path.glob("*.whl")
    with zipfile.ZipFile(wheel) as archive:
        archive.extractall(tmp_path / "site")
    copies = tmp_path / "site" / "happysim" / "_manual"
    paths = [file.path for file in manual_files(ROOT)]
    assert [file.path for file in manual_files(copies)] == paths
    command = [sys.executable, "-m", "happysim", "guide"]
    done = subprocess.run(command, cwd=tmp_path / "site", check=True, capture_output=True)
    assert done.stdout.startswith(b"# A first model")
