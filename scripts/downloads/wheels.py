"""Installs Python packages: those that scripts/fetch itself imports, and those of the tests."""

import functools
import json
import platform
import re
import shutil
import sys
import zipfile

from .common import CLONE, HERE, TEMP, TOOLS, FetchError, retry, run, succeeds

LOCK = HERE / "python.lock"
# The oldest glibc for which all packages of the tests have wheels.
LOCKED_GLIBC = 28
LOCKED_MACHINES = ["x86_64", "aarch64"]


@functools.lru_cache(maxsize=None)
def find_pip():
    """Returns the arguments with which a Python runs pip. Distributions package pip separately, so it may be missing."""
    if succeeds(sys.executable, "-m", "pip", "--version"):
        return [sys.executable, "-m", "pip"]
    if succeeds(sys.executable, "-m", "venv", TEMP / "venv"):
        return [TEMP / "venv/bin/python", "-m", "pip"]
    # Debian and Ubuntu also remove the pip that `venv` needs. This takes it from the system's own sources.
    if shutil.which("apt-get"):
        dir = TEMP / "pip"
        (dir / "lists/partial").mkdir(parents=True)
        (dir / "apt.conf").write_text(f'#clear APT::Update;\nDir {{ State "{dir}"; Cache "{dir}"; }};\nAPT::Sandbox::User "";\n')
        # A broken source of another vendor fails the update, but not the download.
        succeeds("apt-get", "-c", dir / "apt.conf", "-o", "Acquire::Retries=3", "update")
        retry(run, "apt-get", "-c", dir / "apt.conf", "download", "python3-pip-whl", cwd=dir)
        run("dpkg", "-x", next(dir.glob("*.deb")), dir)
        return [sys.executable, next(dir.rglob("pip-*.whl")) / "pip"]
    raise FetchError("this Python has neither pip nor ensurepip: install one of them")


def pip(command, *arguments):
    return retry(run, *command, *arguments, "--only-binary=:all:", "--no-cache-dir", "--disable-pip-version-check")


def bootstrap():
    """Makes the packages of bootstrap.txt importable."""
    dir, requirements = TOOLS / "bootstrap", HERE / "bootstrap.txt"
    stamp, expected = dir / ".fetched", f"{sys.implementation.cache_tag}\n{requirements.read_text()}"
    if not stamp.exists() or stamp.read_text() != expected:
        print("fetch: .tools/bootstrap", flush=True)
        shutil.rmtree(dir, ignore_errors=True)
        pip(find_pip(), "install", "--no-deps", "--require-hashes", "--target", dir, "-r", requirements)
        stamp.write_text(expected)
    sys.path.insert(0, str(dir))


def platform_flags(machine, newest_glibc):
    tags = ["manylinux1", "manylinux2014", *(f"manylinux_2_{glibc}" for glibc in range(17, newest_glibc + 1))]
    return [f"--platform={tag}_{machine}" for tag in tags]


def pip_of(prefix):
    """The pip that comes with a Python from conda-forge. `-I` hides the user's packages from it."""
    return [prefix / "bin/python3", "-I", next(prefix.glob("lib/python*/ensurepip/_bundled/pip-*.whl")) / "pip"]


def install_locked(prefix, requirements):
    locked = LOCK.read_text().split()
    for pin in re.findall(r"(?m)^\w\S+", (CLONE / requirements).read_text()):
        if pin not in locked:
            raise FetchError(f"{LOCK.name} lacks {pin}: run scripts/fetch --lock")
    pip(pip_of(prefix), "install", "--no-deps", "--require-hashes", "-r", LOCK)


def write_lock(prefix, requirements):
    """Resolves the requirements for the Python in `prefix`, and records one wheel for each package and machine."""
    hashes = {}
    for machine in LOCKED_MACHINES:
        report = TEMP / "report.json"
        dry_run = ["--dry-run", "--ignore-installed", "--target", TEMP / "unused", "--report", report]
        pip(pip_of(prefix), "install", *dry_run, *platform_flags(machine, LOCKED_GLIBC), "-r", CLONE / requirements)
        for package in json.loads(report.read_text())["install"]:
            pin = "{name}=={version}".format(**package["metadata"]).lower()
            hashes.setdefault(pin, set()).add(package["download_info"]["archive_info"]["hashes"]["sha256"])
    lines = [f"# Generated from {requirements} by `scripts/fetch --lock`."]
    for pin in sorted(hashes):
        lines.append(" ".join([pin, *(f"--hash=sha256:{digest}" for digest in sorted(hashes[pin]))]))
    LOCK.write_text("\n".join(lines) + "\n")


def unpack(dir, requirement):
    """Unpacks one wheel into wheel/, for its binaries. They get Debian's glibc, so that of the system does not matter."""
    (dir / "requirements.txt").write_text(requirement)
    target = ["--python-version=3.13", *platform_flags(platform.machine(), newest_glibc=39)]
    pip(find_pip(), "download", "--no-deps", *target, "--dest", dir, "-r", dir / "requirements.txt")
    zipfile.ZipFile(next(dir.glob("*.whl"))).extractall(dir / "wheel")
