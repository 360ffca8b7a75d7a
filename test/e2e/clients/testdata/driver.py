"""Runs the commands on standard input with the Python client. driver_test.go describes them."""

import ctypes
import os
import signal
import sys
import threading
import time
from typing import Any

import distlock


def log(event: str, hold: distlock.Hold) -> None:
    with open(os.environ["LOG"], "a") as file:
        file.write(f"{event} {hold.token}\n")


def acquire(lock: str, *words: str) -> None:
    options: dict[str, Any] = {}
    for word in words:
        name, value = word.split("=", 1)
        literals = {"true": True, "null": None}
        options[name.removesuffix("Seconds")] = int(value) if value.isdigit() else literals.get(value, value)
    try:
        with distlock.hold(lock, **options) as hold:
            log("enter", hold)
            print("held", hold.token, hold.slot, flush=True)
            serve(hold)
        print("ok", flush=True)
    except distlock.Error as error:
        print(type(error).__name__, error, flush=True)
    except RuntimeError:
        print("failed", flush=True)
    except KeyboardInterrupt:
        print("canceled", flush=True)


def use(hold: distlock.Hold, command: str, *arguments: str) -> None:
    if command == "write":
        try:
            hold.check()
            log("write", hold)
            print("written", flush=True)
        except distlock.Lost as error:
            print("Lost", error, flush=True)
    elif command == "block":
        ctypes.PyDLL(None).sleep(int(arguments[0]))  # it keeps the interpreter lock, which stops all threads
    elif command == "await-loss":
        hold.lost.wait()
        print("notified", flush=True)
    elif command == "advance-clock":
        wall = time.time
        time.time = lambda: wall() + 86400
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
        elif command == "cancel-on":
            signal.signal(signal.SIGALRM, signal.default_int_handler)
            threading.Thread(target=cancel_on, args=arguments, daemon=True).start()
        elif hold:
            use(hold, command, *arguments)


serve(None)
