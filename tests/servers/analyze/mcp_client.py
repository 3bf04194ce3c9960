"""Talks to `cachewright mcp` with the official Python SDK. Runs in a directory with a shop.toml whose server is up."""

import asyncio
import subprocess
import sys
from pathlib import Path

from mcp import Client, StdioServerParameters

Path("specs").mkdir()
spec = Path("shop.toml").rename("specs/shop.toml")
Path("private.toml").write_text("canary canary")
Path("specs/secrets.env").write_text("canary canary")
Path("specs/link.toml").symlink_to("../private.toml")
Path("specs/layered.toml").write_text('extends = ["../private.toml"]')
subprocess.run("git init -q && git add . && git -c user.name=a -c user.email=a@b commit -qm a", shell=True, check=True)


def connect(*args):
    return Client(StdioServerParameters(command=sys.argv[1], args=["mcp", *args]))


async def main():
    async def call(tool, **arguments):
        return (await client.call_tool(tool, arguments)).content[0].text

    async with connect("specs") as client:
        assert [tool.name for tool in (await client.list_tools()).tools] == ["check", "diff", "explain"]
        assert "shop.toml" in await call("check", path="shop.toml")
        assert "noeviction" in await call("explain", name="OOM")
        assert "allkeys-lru" in await call("explain", name="maxmemory-policy", version="valkey-9.0")
        assert "20" in await call("explain", path="shop.toml", node="pages/a", name="hz")
        assert (await client.call_tool("check", {})).is_error
        for path in ["../private.toml", str(Path("private.toml").absolute()), "link.toml", "layered.toml", "secrets.env", "-"]:
            explained = await call("explain", node=path, name="pages/a")
            for text in [explained, await call("check", path=path), await call("diff", old=f"HEAD:{path}", new="shop.toml")]:
                assert "error" in text and "canary" not in text, text

    async with connect("--live", "specs/shop.toml") as client:
        assert len((await client.list_tools()).tools) == 5
        spec.write_text(spec.read_text().replace("hz = 20", "hz = 30"))
        assert "20 → 30" in await call("diff", old="HEAD:shop.toml", new="shop.toml")
        assert "CONFIG SET hz 20" in await call("drift")
        assert "no problems found, 1 node checked" in await call("analyze", selector="pages")
        assert "nothing called" in await call("analyze", selector="--url=127.0.0.1:1")


asyncio.run(main())
