"""A library may look at thousands of its own files, as botocore does."""

import os
from pathlib import Path

from happysim import World, program, run_programs, simulate
from happysim.programs.shims.files import overlay


def test_the_listing_of_an_installed_package_has_one_order(tmp_path):
    folder = tmp_path / "site-packages" / "models"
    for name in "abc":
        (folder / name).mkdir(parents=True)
    world = World.of(program("p", lambda: "".join(os.listdir(folder))))  # noqa: PTH208
    assert {simulate(world, seed=seed).world["p"].result for seed in range(6)} == {"abc"}


def test_the_folders_above_many_files_are_resolved_once(tmp_path, monkeypatch):
    looks = []
    real = overlay.status_of
    monkeypatch.setattr(overlay, "status_of", lambda path: looks.append(path) or real(path))
    folder = str(tmp_path.resolve())
    run_programs(program("p", lambda: [Path(folder, name).exists() for name in "abcdef"]))
    assert looks.count(folder) == 1


def replaces_a_folder(root):
    old = Path(root, "old")
    before = (old / "file").exists()
    old.rmdir()
    old.symlink_to(Path(root, "new"))
    (old / "file").write_text("changed")
    return before, Path(root, "new", "file").read_text()


def test_a_resolved_folder_may_become_a_link(tmp_path):
    (tmp_path / "old").mkdir()
    (tmp_path / "new").mkdir()
    assert run_programs(program("p", replaces_a_folder, str(tmp_path)))["p"] == (False, "changed")
    assert not (tmp_path / "new" / "file").exists()
