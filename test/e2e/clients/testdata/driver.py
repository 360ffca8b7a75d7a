"""Runs the commands on standard input with the Python client. driver_test.go describes them.

With the argument `async`, it uses `async with`.
"""

import asyncio
import concurrent.futures
import contextlib
import contextvars
import ctypes
import functools
import os
import signal
import sys
import threading
import time
from collections.abc import Iterator
from typing import Any

import distlock


def log(event: str, hold: distlock.Hold) -> None:
    with open(os.environ["LOG"], "a") as file:
        file.write(f"{event} {hold.token}\n")


def say(*words: object) -> None:
    """Prints a line in one write, because several threads print."""
    os.write(1, (" ".join(map(str, words)) + "\n").encode())


def request(lock: str, *words: str) -> distlock.Block:
    options: dict[str, Any] = {}
    for word in words:
        name, value = word.split("=", 1)
        literals = {"true": True, "null": None}
        options[name.removesuffix("Seconds")] = int(value) if value.isdigit() else literals.get(value, value)
    return distlock.hold(lock, **options)


@contextlib.contextmanager
def reporting() -> Iterator[None]:
    try:
        yield
        say("ok")
    except distlock.Error as error:
        say(type(error).__name__, error)
    except RuntimeError:
        say("failed")
    except (KeyboardInterrupt, asyncio.CancelledError):
        say("canceled")


def acquire(*words: str) -> None:
    with reporting(), request(*words) as hold:
        log("enter", hold)
        say("held", hold.token, hold.slot)
        serve(hold)


async def acquire_async(*words: str) -> None:
    with reporting():
        async with request(*words) as hold:
            log("enter", hold)
            say("held", hold.token, hold.slot)
            await serve_async(hold)


def write_once(*words: str) -> None:
    with reporting(), request(*words) as hold:
        log("enter", hold)
        log("write", hold)


async def write_once_async(*words: str) -> None:
    with reporting():
        async with request(*words) as hold:
            log("enter", hold)
            await asyncio.to_thread(time.sleep, 0.02)
            log("write", hold)


joined = threading.Event()
nested: list[concurrent.futures.Future[None]] = []
pool = concurrent.futures.ThreadPoolExecutor()


def nest(command: str, *words: str) -> None:
    if command == "nest-later":
        joined.wait()
    with request(*words) as hold:
        log("enter", hold)
        joined.wait()


async def nest_async(command: str, *words: str) -> None:
    if command == "nest-later":
        await asyncio.to_thread(joined.wait)
    async with request(*words) as hold:
        log("enter", hold)
        await asyncio.to_thread(joined.wait)


def use(hold: distlock.Hold, command: str, *arguments: str) -> None:
    if command == "write":
        try:
            hold.check()
            log("write", hold)
            say("written")
        except distlock.Lost as error:
            say("Lost", error)
    elif command == "block":
        ctypes.PyDLL(None).sleep(int(arguments[0]))  # it keeps the interpreter lock, which stops all threads
    elif command == "await-loss":
        hold.lost.wait()
        say("notified")
    elif command == "cancel":
        raise asyncio.CancelledError if sys.argv[1:] == ["async"] else KeyboardInterrupt
    elif command == "exit":
        sys.exit(int(arguments[0]))
    elif command == "advance-clock":
        wall = distlock._Clock.wall
        distlock._Clock.wall = staticmethod(lambda: wall() + 86400)
    else:
        raise RuntimeError(command)


def cancel_on(file: str) -> None:
    while not os.path.exists(file):
        time.sleep(0.05)
    os.kill(os.getpid(), signal.SIGALRM)


def serve(hold: distlock.Hold | None) -> None:
    for line in sys.stdin:
        command, *arguments = line.split()
        if command == "end":
            return
        if command == "hold":
            acquire(*arguments)
        elif command == "background":
            threading.Thread(target=contextvars.copy_context().run, args=(write_once, *arguments), daemon=True).start()
        elif command in ("nest", "nest-later"):
            joined.clear()
            nested.append(pool.submit(contextvars.copy_context().run, functools.partial(nest, command, *arguments)))
        elif command == "join":
            joined.set()
            with reporting():
                nested.pop().result()
        elif command == "cancel-on":
            signal.signal(signal.SIGALRM, signal.default_int_handler)
            threading.Thread(target=cancel_on, args=arguments, daemon=True).start()
        elif hold:
            use(hold, command, *arguments)


tasks: list[asyncio.Task[None]] = []


async def cancel_task_on(file: str) -> None:
    while not os.path.exists(file):
        await asyncio.sleep(0.05)
    tasks[-1].cancel()


async def serve_async(hold: distlock.Hold | None) -> None:
    while line := await asyncio.to_thread(sys.stdin.readline):
        command, *arguments = line.split()
        if command == "end":
            return
        if command == "hold":
            tasks.append(asyncio.create_task(acquire_async(*arguments)))
            await tasks[-1]
        elif command == "background":
            tasks.append(asyncio.create_task(write_once_async(*arguments)))
        elif command in ("nest", "nest-later"):
            joined.clear()
            tasks.append(asyncio.create_task(nest_async(command, *arguments)))
        elif command == "join":
            joined.set()
            with reporting():
                await tasks[-1]
        elif command == "cancel-on":
            tasks.append(asyncio.create_task(cancel_task_on(*arguments)))
        elif hold and command == "write":
            try:
                await hold.acheck()
                log("write", hold)
                say("written")
            except distlock.Lost as error:
                say("Lost", error)
        elif hold:
            use(hold, command, *arguments)


if sys.argv[1:] == ["async"]:
    asyncio.run(serve_async(None))
else:
    serve(None)
