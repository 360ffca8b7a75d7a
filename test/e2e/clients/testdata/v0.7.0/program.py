"""A program for the client of version 0.7.0. It must keep working unchanged."""

import asyncio
import contextlib
import threading

import distlock


def block(options: distlock.Options) -> contextlib.AbstractContextManager[distlock.Hold]:
    return distlock.hold("ledger", **options)


def outcome(options: distlock.Options) -> str:
    try:
        with block(options):
            return "ran"
    except (distlock.Busy, distlock.Invalid, distlock.AlreadyDone) as error:
        return f"{type(error).__name__} {error.lock}"


async def on_event_loop() -> None:
    with block({"wait": 30}) as hold:
        await asyncio.sleep(0)
        hold.check()


with distlock.hold("ledger", wait=30, lease=60, ahead=1, mode="Exclusive", reason="a test") as outer:
    lost: threading.Event = outer.lost
    assert outer.token > 0 and outer.slot == "" and not lost.is_set()
    print(outcome({}))
    with distlock.hold("ledger", reentrant=True) as inner:
        print("shared", inner.token == outer.token)
    outer.check()
try:
    outer.check()
except distlock.Lost as error:
    print("Lost", error.lock)
print(outcome({"key": "user:42", "once": "work"}))
print(outcome({"key": "user:42", "once": "work"}))
print(outcome({"lease": 1}))
asyncio.run(on_event_loop())
