"""The application around the FastAPI forms of the manual. frameworks_test.go describes its protocol."""

import asyncio
import collections
import socket
from collections.abc import AsyncIterator

import fastapi
import uvicorn

app = fastapi.FastAPI()
finished: collections.defaultdict[str, asyncio.Event] = collections.defaultdict(asyncio.Event)


@app.post("/finish/{entry}")
async def finish(entry: str) -> None:
    finished[entry].set()


async def store(entry: str, token: int) -> str:
    print("enter", entry)
    try:
        await finished[entry].wait()
    finally:  # a hang-up cancels a stream
        print("leave", entry)
    return f"booked {entry} with token {token}"


async def read_entries(account: str) -> AsyncIterator[str]:
    """Works in the middle of the stream, when the response has started."""
    yield "heading\n"
    yield await store(account, 0)


def serve() -> None:
    listener = socket.create_server(("127.0.0.1", 0), backlog=1000)
    print("serving", listener.getsockname()[1])
    uvicorn.Server(uvicorn.Config(app, log_level="warning")).run([listener])
