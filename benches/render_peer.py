"""What a team without cachewright runs: one Jinja2 template for each server, and no checks. Usage: DATA.json OUT_DIR."""

import json
import os
import sys

import jinja2

TEMPLATE = """\
# {{ name }}
bind {{ address }} 127.0.0.1
port 6379
{{ settings }}
"""


def lines(name: str, value: object) -> list[str]:
    if isinstance(value, list):
        return [f"{name} {item}" for item in value]
    if isinstance(value, bool):
        return [f"{name} {'yes' if value else 'no'}"]
    return [f"{name} {value}"]


def main(data_file: str, out: str) -> None:
    with open(data_file, encoding="utf-8") as file:
        data = json.load(file)
    # Joined once, which is faster than a loop in the template.
    settings = "\n".join(line for name, value in data["config"].items() for line in lines(name, value))
    template = jinja2.Template(TEMPLATE)
    os.mkdir(out)
    for name, host in data["hosts"].items():
        os.mkdir(f"{out}/{name}")
        with open(f"{out}/{name}/redis.conf", "w", encoding="utf-8") as file:
            file.write(template.render(name=name, address=host["address"], settings=settings))


if __name__ == "__main__":
    main(*sys.argv[1:])
