"""Unpacks packages of any Debian release with apt. They run with that release's own loader and libraries."""

import functools
import os
import re
import shlex
import shutil
import tarfile
from pathlib import Path

from .common import TEMP, FetchError, retry, run, sha256, succeeds

MIRROR_VARIABLE = "CACHEWRIGHT_DEBIAN_MIRROR"
KEYRING = Path("/usr/share/keyrings/debian-archive-keyring.gpg")

# The hooks are cleared because those of container images delete the system's package cache.
APT_CONF = """
#clear APT::Update;
Dir {{ State "{dir}"; State::status "/dev/null"; Cache "{dir}"; Cache::pkgcache "pkgcache.bin"; }};
Dir::Etc {{ sourcelist "{dir}/sources.list"; sourceparts "/dev/null"; preferences "/dev/null"; preferencesparts "/dev/null"; }};
APT {{ Default-Release "{release}"; Sandbox::User ""; }};
Acquire {{ Retries "3"; Check-Valid-Until "false"; }};
"""


class Withdrawn(FetchError):
    """The mirror works, but no longer has the release."""


def once(function):
    """Like `functools.cache`, but also remembers a failure, so that it is not waited for again with each item."""
    results = {}

    @functools.wraps(function)
    def cached(*arguments):
        if arguments not in results:
            try:
                results[arguments] = function(*arguments)
            except FetchError as error:
                results[arguments] = error
        if isinstance(results[arguments], FetchError):
            raise results[arguments]
        return results[arguments]

    return cached


def system_mirror():
    """Finds the mirror in the system's apt sources. Other vendors' repositories have no `-updates` suite."""
    # The mirrors of Ubuntu and other derivatives do not have Debian's releases.
    os_release = Path("/etc/os-release")
    if os_release.exists() and re.search(r'(?m)^ID="?debian"?$', os_release.read_text()):
        sources = run("apt-get", "indextargets", "--no-release-info", "--format", "$(REPO_URI) $(RELEASE)")
        match = re.search(r"(\S+) \S+-updates\n", sources) or re.search(r"(\S+/debian/) ", sources)
        if match:
            return match[1]
    raise FetchError("no Debian mirror is known")


def download_release_file(uri, suite):
    """Uses apt's own downloader, which knows the proxy. The timeout is short, because a run without network waits for it."""
    options = ["-o", "Acquire::http::Timeout=5", "-o", "Acquire::Retries=2", "-o", "APT::Sandbox::User="]
    run("/usr/lib/apt/apt-helper", *options, "download-file", f"{uri}/dists/{suite}/InRelease", TEMP / f"{suite}.InRelease")


@once
def mirror():
    """Returns a mirror that answers."""
    if not shutil.which("apt-get"):
        raise FetchError("apt is not installed")
    if not KEYRING.exists():
        raise FetchError("debian-archive-keyring is not installed")
    uri = (os.environ.get(MIRROR_VARIABLE) or system_mirror()).rstrip("/")
    try:
        download_release_file(uri, "stable")
    except FetchError as error:
        raise FetchError(f"the Debian mirror does not answer\n{error}") from error
    return uri


@once
def apt_conf(suite):
    """Sets up private package lists for a release or its backports, and returns the configuration that selects them."""
    uri = mirror()
    try:
        download_release_file(uri, suite)
    except FetchError as error:
        # The update below retries after any other error.
        if re.search(r"\s404\s", str(error)):
            raise Withdrawn(f"Debian has withdrawn {suite}") from error
    release = suite.split("-")[0]
    dir = TEMP / suite
    (dir / "lists/partial").mkdir(parents=True, exist_ok=True)
    options = f"arch={run('dpkg', '--print-architecture').strip()} target=Packages signed-by={KEYRING}"
    (dir / "sources.list").write_text("".join(f"deb [{options}] {uri} {name} main\n" for name in sorted({release, suite})))
    (dir / "apt.conf").write_text(APT_CONF.format(dir=dir, release=release))
    retry(run, "apt-get", "-c", dir / "apt.conf", "-o", "APT::Update::Error-Mode=any", "update")
    return dir / "apt.conf"


def unpack(root, suite, packages):
    """Unpacks packages with their shared libraries, but without the dependencies of their install scripts."""
    conf, needed, new = apt_conf(suite), set(), set(packages)
    while new:
        needed |= new
        depends = run("apt-cache", "-c", conf, "depends", "--important", *new)
        new = set(re.findall(r"Depends: ((?:lib(?!js-)|lua-|zlib1g)\S*)", depends)) - needed
    retry(run, "apt-get", "-c", conf, "download", *needed, cwd=conf.parent)
    for package in needed:
        run("dpkg", "-x", next(conf.parent.glob(f"{package}_*.deb")), root)


def wrap(dir, name):
    """Creates bin/NAME, which runs a binary with the loader and the libraries of its own Debian release."""
    binaries = [path for pattern in ["wheel/**/bin", "root/usr/bin", "root/bin", "root/usr/sbin"] for path in dir.glob(f"{pattern}/{name}")]
    if not binaries:
        raise FetchError(f"the package no longer has {name}")
    binary = binaries[0]
    binary.chmod(0o755)
    patterns = ["lib/*-linux-gnu*", "usr/lib/*-linux-gnu*", "usr/lib/*-linux-gnu*/systemd"]
    libraries = [path for pattern in patterns for path in dir.glob(f"root/{pattern}")]
    loaders = [path for library in libraries for path in library.glob("ld*.so.[0-9]")]
    wrapper = dir / "bin" / name
    wrapper.parent.mkdir(exist_ok=True)
    is_static = not loaders or not succeeds(loaders[0], "--verify", binary)
    if is_static:
        wrapper.symlink_to(binary)
        return
    options = ["--library-path", ":".join(map(str, libraries))]
    if name == "haproxy":
        # It runs itself again, and needs its libraries then too.
        options += ["--argv0", str(wrapper)]
    command = shlex.join([str(loaders[0]), *options, str(binary)])
    # With `exec`, the pid of the wrapper is that of the server.
    wrapper.write_text(f'#!/bin/sh\nunset LD_PRELOAD LD_LIBRARY_PATH\nexec {command} "$@"\n')
    wrapper.chmod(0o755)


def build_system(dir, release, packages):
    """Creates root.tar, the file system of the test hosts, and root.id, which changes with its packages. This needs root."""
    unpack(TEMP / "mmdebstrap", release, ["mmdebstrap"])
    options = ["--variant=essential", "--include=" + ",".join(packages), '--aptopt=Acquire::Retries "3"']
    retry(run, "perl", TEMP / "mmdebstrap/usr/bin/mmdebstrap", *options, release, dir / "root.tar", mirror())
    with tarfile.open(dir / "root.tar") as archive:
        (dir / "root.id").write_text(sha256(archive.extractfile("./var/lib/dpkg/status").read())[:12])
