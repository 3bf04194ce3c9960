"""The directories of scripts/fetch, and how it runs commands and retries downloads."""

import contextlib
import fcntl
import hashlib
import os
import shlex
import subprocess
import time
from pathlib import Path

HERE = Path(__file__).resolve().parent
CLONE = HERE.parent.parent
SERVERS = (CLONE / ".servers").resolve()
TOOLS = (CLONE / ".tools").resolve()
# Several runs can work at the same time, each in a directory of its own.
TEMP = TOOLS / "tmp" / str(os.getpid())

# The seconds to wait before each further attempt.
RETRY_DELAYS = [2, 10]


class FetchError(Exception):
    """The first line is a reason that fits into a summary. Details may follow."""


@contextlib.contextmanager
def locked(name):
    """Waits until no other run works on `name`. A slow download then only holds up the runs that need it."""
    path = TOOLS / "locks" / name.replace("/", "-")
    path.parent.mkdir(parents=True, exist_ok=True)
    with open(path, "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def run(*command, cwd=None):
    """Returns the standard output of a command that must succeed."""
    words = [str(word) for word in command]
    try:
        result = subprocess.run(words, cwd=cwd, stdin=subprocess.DEVNULL, capture_output=True, text=True)
    except OSError as error:
        raise FetchError(f"cannot run {words[0]}: {error.strerror}") from error
    if result.returncode:
        raise FetchError(f"{Path(words[0]).name} failed\n{shlex.join(words)}\n{result.stdout}{result.stderr}")
    return result.stdout


def succeeds(*command):
    try:
        run(*command)
    except FetchError:
        return False
    return True


def retry(download, *arguments, **options):
    for delay in RETRY_DELAYS:
        try:
            return download(*arguments, **options)
        except Exception:
            time.sleep(delay)
    return download(*arguments, **options)


def sha256(data):
    return hashlib.sha256(data).hexdigest()
