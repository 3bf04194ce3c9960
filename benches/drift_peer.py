"""Fetches `CONFIG GET *` from servers on loopback, and compares nothing. drift.rs times it.

Usage: drift_peer.py redis-py|streams FIRST_PORT COUNT
"""

import asyncio
import sys

# This stays below the usual limit of 1,024 open files.
MAX_CONNECTIONS = 256


async def with_redis_py(port: int) -> int:
    # The other script must not pay for this import.
    from redis.asyncio import Redis

    async with Redis(host="127.0.0.1", port=port) as client:
        return len(await client.config_get("*"))


async def with_streams(port: int) -> int:
    """Does not parse the reply, and only finds its end."""
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    writer.write(b"CONFIG GET *\r\nPING\r\n")
    reply = await reader.readuntil(b"+PONG\r\n")
    writer.close()
    return len(reply)


async def main(client: str, ports: range) -> None:
    fetch = {"redis-py": with_redis_py, "streams": with_streams}[client]
    permits = asyncio.Semaphore(MAX_CONNECTIONS)

    async def fetch_in_turn(port: int) -> int:
        async with permits:
            return await fetch(port)

    if not all(await asyncio.gather(*map(fetch_in_turn, ports))):
        sys.exit("a server has sent an empty reply")


if __name__ == "__main__":
    first, count = map(int, sys.argv[2:])
    asyncio.run(main(sys.argv[1], range(first, first + count)))
