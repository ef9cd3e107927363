"""Drives aetcd, which takes one endpoint. side-by-side/driver.mjs describes the protocol."""
import asyncio
import sys
from collections.abc import AsyncIterable, Coroutine

import aetcd

TTL_SECONDS = 10
clients: dict[str, aetcd.Client] = {}
# The event loop keeps only weak references to its tasks.
tasks: set[asyncio.Task] = set()


async def main() -> None:
    while line := await asyncio.to_thread(sys.stdin.readline):
        start(perform(*line.split()))


def start(work: Coroutine) -> None:
    task = asyncio.create_task(work)
    tasks.add(task)
    task.add_done_callback(tasks.discard)


async def perform(call_id: str, command: str, key: str, endpoint: str = "") -> None:
    try:
        if command == "open":
            await open_client(key, endpoint)
        elif command == "write":
            await clients[key].put(key.encode(), b"value")
        else:
            await clients[key].get(key.encode())
        print(call_id, "ok")
    except Exception as error:
        print(call_id, "error", repr(error))


async def open_client(key: str, endpoint: str) -> None:
    host, port = endpoint.split(":")
    client = clients[key] = aetcd.Client(host, int(port))
    await client.connect()
    lease = await client.lease(TTL_SECONDS)
    print(key, "lease", lease.id)
    start(renew(key, lease))
    start(report_events(key, await client.watch(key.encode())))


async def renew(key: str, lease: aetcd.Lease) -> None:
    while True:
        await asyncio.sleep(TTL_SECONDS / 3)
        try:
            await lease.refresh()
        except Exception as error:
            print(key, "renewal-failed", repr(error))


async def report_events(key: str, watch: AsyncIterable) -> None:
    try:
        async for _ in watch:
            print(key, "event")
        print(key, "watch-ended without an error")
    except Exception as error:
        print(key, "watch-ended", repr(error))


asyncio.run(main())
