"""Installs packages from conda-forge, exactly as conda.lock lists them. This needs no package index."""

import asyncio
import json
import sys

import rattler
import tomli
from rattler.exceptions import SolverError

from .common import HERE, TEMP, FetchError, retry

CHANNEL = rattler.Channel("conda-forge")
LOCK = HERE / "conda.lock"
LOCKED_PLATFORMS = ["linux-64", "linux-aarch64"]
# The lock must also work on older systems than the one that writes it. This is the glibc of RHEL 8.
LOCKED_SYSTEM = {"__glibc": "2.28", "__linux": "4.18", "__unix": "0"}


def locked_files(name, specs):
    """Maps `SUBDIR/FILE` to its SHA-256. Returns None if the lock does not have the item for this platform."""
    entry = tomli.loads(LOCK.read_text()).get(name)
    if entry is None or entry["specs"] != specs:
        raise FetchError(f"{LOCK.name} is out of date: run scripts/fetch --lock")
    return entry.get(str(rattler.Platform.current()))


def solve(specs, platform, system):
    gateway = rattler.Gateway(cache_dir=TEMP / "repodata")
    return asyncio.run(rattler.solve([CHANNEL], specs, gateway, platforms=[platform, "noarch"], virtual_packages=system))


def record(path, sha256):
    """Describes a locked package to the installer, which checks the checksum."""
    subdir, file_name = path.split("/")
    name, version, rest = file_name.rsplit("-", 2)
    build = rest.split(".")[0]
    package = rattler.PackageRecord(name, version, build, 0, subdir, sha256=bytes.fromhex(sha256))
    return rattler.RepoDataRecord(package, file_name, CHANNEL.base_url + path, CHANNEL.base_url)


def install(dir, name, specs):
    files = locked_files(name, specs)
    if files is None:
        print(f"fetch: warning: {name} is not locked for this platform, so its dependencies are not pinned", file=sys.stderr)
        records = retry(solve, specs, rattler.Platform.current(), rattler.VirtualPackage.detect())
    else:
        records = [record(path, sha256) for path, sha256 in files.items()]
    retry(lambda: asyncio.run(rattler.install(records, dir, cache_dir=TEMP / "conda", show_progress=False)))


def write_lock(specs_by_name):
    system = [
        rattler.GenericVirtualPackage(rattler.PackageName(name), rattler.Version(version), "0")
        for name, version in LOCKED_SYSTEM.items()
    ]
    lines = ["# Generated from items.toml by `scripts/fetch --lock`."]
    for name, specs in specs_by_name.items():
        lines += ["", f'["{name}"]', f"specs = {json.dumps(specs)}"]
        for platform in LOCKED_PLATFORMS:
            try:
                records = solve(specs, platform, system)
            except SolverError as error:
                if platform == LOCKED_PLATFORMS[0]:
                    raise FetchError(f"cannot lock {name}\n{error}") from error
                print(f"fetch: warning: cannot lock {name} for {platform}", file=sys.stderr)
                continue
            lines.append(f'["{name}".{platform}]')
            lines += sorted(f'"{package.subdir}/{package.file_name}" = "{package.sha256.hex()}"' for package in records)
    LOCK.write_text("\n".join(lines) + "\n")
