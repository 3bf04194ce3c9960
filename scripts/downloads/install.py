"""Installs one item of items.toml into its directory."""

import os
import re
import shutil
from pathlib import Path

from . import conda, debian, released, wheels
from .common import CLONE, SERVERS, TEMP, FetchError, retry, run, sha256


class Item:
    def __init__(self, parent, name, keys):
        self.name = name
        self.dir = parent / name
        self.keys = keys
        self.is_server = parent == SERVERS
        self.is_required = "conda" in keys or "crate" in keys or "commit" in keys
        self.used_by = set(keys.get("used-by", ["default", "faults"]))
        self.binaries = keys.get("binaries", [])
        self.packages = keys.get("packages", [])
        if self.is_server:
            engine = self.dir.name.split("-")[0]
            self.binaries = ["memcached"] if engine == "memcached" else [f"{engine}-server", f"{engine}-cli"]
            # glibc loads libgcc at run time when a thread exits.
            self.packages = ["libgcc-s1", *(binary.replace("-cli", "-tools") for binary in self.binaries)]


def ensure(item):
    """Installs an item unless it is up to date. After an error, its directory does not exist."""
    stamp, expected = item.dir / ".fetched", fingerprint(item)
    if stamp.exists() and stamp.read_text() == expected and has_binaries(item):
        return
    try:
        install_cleanly(item, download)
    except FetchError:
        if item.is_required or not is_in_path(item):
            raise
        install_cleanly(item, link_from_path)
    stamp.write_text(expected)
    print(f"fetch: {item.dir.parent.name}/{item.dir.name}", flush=True)


def has_binaries(item):
    """A link to a binary in PATH breaks when that is uninstalled."""
    return all((item.dir / "bin" / binary).exists() for binary in item.binaries)


def fingerprint(item):
    # Wrappers and conda packages contain absolute paths.
    parts = [item.dir, {key: value for key, value in item.keys.items() if key != "used-by"}]
    if "conda" in item.keys:
        parts.append(conda.locked_files(item.name, item.keys["conda"]))
    if "requirements" in item.keys:
        parts += [(CLONE / item.keys["requirements"]).read_text(), wheels.LOCK.read_text()]
    return sha256(repr(parts).encode())


def install_cleanly(item, install):
    shutil.rmtree(item.dir, ignore_errors=True)
    item.dir.mkdir(parents=True)
    try:
        install(item)
        if item.is_server:
            # This shows that the server runs, and saves each test process from asking again.
            (item.dir / "version.txt").write_text(checked_version(item, item.dir / "bin" / item.binaries[0]))
    except Exception as error:
        shutil.rmtree(item.dir)
        if isinstance(error, FetchError):
            raise
        raise FetchError(f"{type(error).__name__}\n{error}") from error


def download(item):
    dir, keys = item.dir, item.keys
    if "conda" in keys:
        conda.install(dir, item.name, keys["conda"])
        if "requirements" in keys:
            wheels.install_locked(dir, keys["requirements"])
    elif "crate" in keys:
        unpack_crate(dir, keys["crate"], keys["sha256"])
    elif "commit" in keys:
        released.build(dir, keys["commit"])
    elif "system" in keys:
        debian.build_system(dir, keys["debian"], keys["system"])
    elif "debian" in keys:
        debian.unpack(dir / "root", keys["debian"], item.packages)
        if "wheel" in keys:
            wheels.unpack(dir, keys["wheel"])
        for binary in item.binaries:
            debian.wrap(dir, binary)
    else:
        raise FetchError("not in PATH")


def unpack_crate(dir, spec, checksum):
    """Unpacks the source of a crate, without its dependencies."""
    home = Path(os.environ.get("CARGO_HOME", Path.home() / ".cargo"))
    retry(run, "cargo", "info", spec, cwd=TEMP)
    archive = next(home.glob(f"registry/cache/*/{spec.replace('@', '-')}.crate"))
    if sha256(archive.read_bytes()) != checksum:
        raise FetchError(f"{archive.name} has the wrong checksum")
    run("tar", "-xf", archive, "--strip-components=1", "-C", dir)


def checked_version(item, binary):
    """Returns the output of `--version`, such as `Redis server v=7.0.15 sha=…` or `memcached 1.6.18`."""
    output = run(binary, "--version")
    found = re.search(r"(\d+\.\d+)\.\d+", output)
    if not found or found[1] != item.keys.get("version", found[1]):
        raise FetchError(f"the package now has another minor version\n{output}")
    return output


def is_in_path(item):
    paths = [shutil.which(binary) for binary in item.binaries]
    if not paths or None in paths or not item.keys.get("from-path", True):
        return False
    if item.is_server:
        try:
            checked_version(item, paths[0])
        except FetchError:
            return False
    return True


def link_from_path(item):
    (item.dir / "bin").mkdir()
    for binary in item.binaries:
        (item.dir / "bin" / binary).symlink_to(os.path.abspath(shutil.which(binary)))
    # Some tests read or copy the binary itself, which in a Debian package is here.
    (item.dir / "root/usr").mkdir(parents=True)
    (item.dir / "root/usr/bin").symlink_to(item.dir / "bin")
