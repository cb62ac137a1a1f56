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


def looks_and_writes(folder, target):
    def look():
        found = [os.path.exists(f"{folder}/{name}") for name in ("new", "link")]  # noqa: PTH110
        return sorted(os.listdir(folder)), found  # noqa: PTH208

    look()
    os.listdir(folder).clear()  # noqa: PTH208
    before = look()
    Path(target).touch()
    Path(folder, "new").touch()
    return before, look()


def test_cached_looks_at_a_package_see_the_changes_of_their_own_run(tmp_path):
    folder = tmp_path.resolve() / "site-packages" / "models"
    folder.mkdir(parents=True)
    (folder / "link").symlink_to(tmp_path / "data")
    world = World.of(program("p", looks_and_writes, str(folder), str(tmp_path / "data")))
    for seed in range(2):
        before, after = simulate(world, seed=seed).world["p"].result
        assert before == (["link"], [False, False])
        assert after == (["link", "new"], [True, True])
