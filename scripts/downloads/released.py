"""Builds the binary of an earlier commit of this repository, for the tests of upgrades."""

import shutil
from pathlib import Path

from .common import CLONE, TEMP, FetchError, run, succeeds


def build(dir: Path, commit: str) -> None:
    if not succeeds("git", "-C", CLONE, "cat-file", "-e", f"{commit}^{{commit}}"):
        raise FetchError(f"this clone lacks the commit {commit}: run `git fetch --unshallow`")
    source = TEMP / commit
    source.mkdir()
    run("git", "-C", CLONE, "archive", "--output", source / "source.tar", commit)
    run("tar", "-xf", "source.tar", cwd=source)
    run("cargo", "build", "--locked", "--bin", "cachewright", "--target-dir", "target", cwd=source)
    (dir / "bin").mkdir()
    shutil.copy(source / "target/debug/cachewright", dir / "bin")
