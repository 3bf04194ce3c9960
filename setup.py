"""An empty package for the pre-commit hooks. It installs the released wheel, so that they need no Rust."""

import re
from pathlib import Path

from setuptools import setup

manifest = Path(__file__).with_name("Cargo.toml").read_text(encoding="utf-8")
version = re.search(r'(?m)^version = "(.+)"$', manifest)[1]

setup(name="cachewright-pre-commit", version=version, packages=[], install_requires=[f"cachewright=={version}"])
