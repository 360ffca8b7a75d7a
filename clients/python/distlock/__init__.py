"""Holds DistLocks through `kubectl distlock agent`. See docs/tasks/agent.md in the DistLock repository.

    with distlock.hold("orders", key=order_id, wait=30) as hold:
        charge(order_id, hold.token)

The agent keeps the lock for as long as one connection stays open, so only the end of the block closes it.
"""

from __future__ import annotations

import contextlib
import contextvars
import json
import math
import os
import selectors
import socket
import threading
import time
import urllib.parse
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Literal, NamedTuple, TypedDict

if TYPE_CHECKING:
    from typing_extensions import Unpack

# All durations are in seconds.
_POLL = 0.1  # how often a connection is read
_AGENT_TIMEOUT = 30.0  # how long the agent can take to respond, beyond the requested wait
_MAX_SILENCE = 5.0  # a working agent sends a line at least every three seconds
_MIN_PATIENCE = 0.3  # for a confirmation; the next holder starts at least 0.6 seconds after the deadline


class Error(Exception):
    """The base of all errors. `lock` is the requested name, which tells a nested request's error apart."""

    def __init__(self, message: str, lock: str = "") -> None:
        super().__init__(message)
        self.lock = lock


class Busy(Error):
    """The lock is held, by others or by an enclosing block. The block has not run."""


class Unavailable(Error):
    """The agent or the cluster is unavailable or overloaded. The block has not run."""


class Invalid(Error):
    """The request is invalid or not permitted, or the lock does not exist. The block has not run."""


class AlreadyDone(Error):
    """The work named by `once` has already succeeded. The block has not run."""


class Lost(Error):
    """The hold has ended early, so another holder might have overlapped the block."""


class NotRecorded(Error):
    """The block has succeeded, but its `once` record is not known to be stored, so the work can run again."""


class Options(TypedDict, total=False):
    """The options of the agent's API. `wait`, `lease` and `ahead` are in seconds."""

    wait: int
    lease: int
    ahead: int
    mode: Literal["Exclusive", "Shared"]
    permits: int
    key: str
    once: str
    reentrant: bool
    reason: str
    link: str


def hold(lock: str, **options: Unpack[Options]) -> contextlib.AbstractContextManager[Hold]:
    """Holds a lock, or several comma-separated ones, until the block ends. Without `wait`, it waits indefinitely."""
    return _Block(lock, options)


class _Block:
    """A `contextmanager` would release the lock when it is garbage collected, or before a decorated coroutine runs."""

    def __init__(self, lock: str, options: Options) -> None:
        self._lock = lock
        self._options = options
        self._entered = threading.Lock()

    def __enter__(self) -> Hold:
        if not self._entered.acquire(blocking=False):
            raise Invalid("the result of hold() was already used: call hold() in each with statement", self._lock)
        self._held = _acquire(self._lock, self._options)
        try:
            self._held.check()  # the process might have been paused since the grant
            threading.Thread(target=self._held._watch, name="distlock", daemon=True).start()
            _innermost.set(self._held)
            return self._held
        except BaseException as error:
            self._held._release(succeeded=False, record=False)
            if isinstance(error, Lost):
                raise Unavailable(str(error), self._lock) from None
            raise

    def __exit__(self, error_type: type[BaseException] | None, *_: object) -> None:
        succeeded = False
        try:
            if error_type is None:
                self._held.check()
                succeeded = True
        finally:
            self._held._release(succeeded, record=succeeded and self._options.get("once") is not None)


class Hold:
    """One acquisition of a lock. It is safe for use by several threads."""

    def __init__(self, lock: str, stream: _Request, first: dict[str, Any], outer: Hold | None) -> None:
        self.token: int = int(first["token"])
        """The fencing token. Send it with every write."""
        self.slot: str = first.get("slot", "")
        """The comma-separated slots, if the lock has any."""
        self.lost = threading.Event()
        """Set by a background thread after a loss. Use it to wake up, and `check` to decide whether to go on."""
        self._lock = lock
        self._id: str = first["id"]
        self._stream = stream
        self._outer = outer
        self._pid = os.getpid()
        self._ended = threading.Event()
        self._mutex = threading.Lock()  # guards the stream and the fields below
        self._loss = ""
        self._deadline = stream.empty_at
        self._extend(stream, first, restore=True)

    def check(self) -> None:
        """Raises Lost unless the lock is still held. Past the deadline, it waits for the agent's confirmation."""
        if self._pid != os.getpid():
            raise Lost("the hold belongs to the parent process", self._lock)
        with self._mutex:
            if self._ended.is_set():
                raise Lost("the lock was released when its block ended", self._lock)
            try:
                self._read_lines()
                while not self._loss and self._deadline.left() <= 0:
                    self._confirm()
                    self._read_lines()
            except (OSError, ValueError) as error:
                self._loss = self._loss or str(error)
            if self._loss:
                self.lost.set()
                raise Lost(f"the lock was lost: {self._loss}", self._lock)

    def _watch(self) -> None:
        with contextlib.suppress(Lost):
            while not self._ended.wait(_POLL):
                self.check()

    def _read_lines(self) -> None:
        while not self._loss and (text := self._stream.read_line()) is not None:
            line = json.loads(text)
            self._loss = line.get("lost", "")
            self._extend(self._stream, line, restore=False)

    def _extend(self, source: _Request, line: dict[str, Any], restore: bool) -> None:
        valid_for = line["validForSeconds"]
        self._silent_at = time.monotonic() + min(valid_for, _MAX_SILENCE)
        if restore or self._deadline.left() > 0:
            promised = source.empty_at.plus(valid_for)
            self._deadline = max(self._deadline, promised, key=_Time.left)

    def _confirm(self) -> None:
        """Asks the agent. A silent agent gets little time, so that the loss is reported before a successor starts."""
        try:
            with contextlib.closing(_Request("GET", f"/v1/holds/{self._id}", _MIN_PATIENCE)) as request:
                status, line = request.response(keep_waiting=self._agent_is_working)
        except ConnectionError:  # the agent drops a connection if this process pauses before it sends the request
            if not self._agent_is_working():
                raise
            time.sleep(_POLL)
            return
        if status == 200:
            self._extend(request, line, restore=True)
        else:
            self._loss = line["error"]

    def _agent_is_working(self) -> bool:
        self._read_lines()
        return not self._loss and time.monotonic() < self._silent_at

    def _release(self, succeeded: bool, record: bool) -> None:
        if self._pid != os.getpid():
            return
        path = f"/v1/holds/{self._id}" + ("?done=true" if record else "")
        try:
            with self._mutex:
                self._ended.set()
            if self._loss and not succeeded:
                return  # the agent might not respond, and closing the stream is enough
            with contextlib.closing(_Request("DELETE", path, _AGENT_TIMEOUT)) as request:
                status, line = request.response()
        except (OSError, ValueError) as error:
            status, line = 0, {"error": str(error)}
        finally:
            self._stream.close()
        if succeeded and status == 410:
            raise Lost(f"the lock was lost: {line['error']}", self._lock)
        if record and status != 204:
            raise NotRecorded(f"the work might not be recorded: {line['error']}", self._lock)


# It is never reset, because a generator can leave its block in another context. Readers skip holds that have ended.
_innermost: contextvars.ContextVar[Hold | None] = contextvars.ContextVar("distlock", default=None)


def _acquire(lock: str, options: Options) -> Hold:
    names = {"wait": "waitSeconds", "lease": "leaseSeconds", "ahead": "aheadSeconds"}
    fields = {names.get(name, name): value for name, value in options.items()}
    outer = _innermost.get()
    while outer and (outer._ended.is_set() or outer._pid != os.getpid()):
        outer = outer._outer
    if outer:
        fields["within"] = outer._id
    wait = fields.get("waitSeconds")
    patience = max(wait, 0) + _AGENT_TIMEOUT if isinstance(wait, int) else math.inf
    path = "/v1/locks/" + urllib.parse.quote(lock, safe="").replace(".", "%2E")
    with contextlib.ExitStack() as unless_held:
        try:
            stream = _Request("POST", path, patience, json.dumps(fields))
            unless_held.callback(stream.close)
            status, line = stream.response()
        except (OSError, ValueError) as error:
            raise Unavailable(f"no response from the agent: {error}", lock) from error
        if status == 204:
            raise AlreadyDone(f"the work {options['once']!r} has already succeeded", lock)
        if status != 200:
            kinds = {408: Unavailable, 409: Busy, 410: Lost, 502: Unavailable, 503: Unavailable}
            raise kinds.get(status, Invalid)(line["error"], lock)
        held = Hold(lock, stream, line, outer)
        unless_held.pop_all()
        return held


class _Time(NamedTuple):
    """A time on two clocks, because the monotonic one stops during a suspend and the wall clock can be set back."""

    monotonic: float
    wall: float

    @staticmethod
    def now() -> _Time:
        return _Time(time.monotonic(), time.time())

    def plus(self, seconds: float) -> _Time:
        return _Time(self.monotonic + seconds, self.wall + seconds)

    def left(self) -> float:
        return min(self.monotonic - time.monotonic(), self.wall - time.time())


class _Request:
    """An HTTP/1.0 request. An HTTP library would hide when a line arrived, and might use a proxy or a timeout."""

    def __init__(self, method: str, path: str, patience: float, body: str = "") -> None:
        address = os.environ.get("DISTLOCK_AGENT") or "127.0.0.1:7717"
        host, _, port = address.partition(":")
        if not (port.isdecimal() and int(port) < 65536):
            raise Invalid(f"DISTLOCK_AGENT: {address!r}: must be a host and a port, such as 127.0.0.1:7717")
        secret = os.environ.get("DISTLOCK_AGENT_SECRET", "")
        if "\r" in secret or "\n" in secret:
            raise Invalid("DISTLOCK_AGENT_SECRET: contains a line break: remove it, also for the agent")
        head = f"{method} {path} HTTP/1.0\r\nHost: localhost\r\nAuthorization: Bearer {secret}\r\n"
        self.empty_at = _Time.now()  # every unread line was sent after this time
        self._patience = patience  # counts down only while waiting, so a pause does not use it up
        self._buffer = b""
        self._socket = socket.create_connection((host, int(port)), min(patience, _AGENT_TIMEOUT))
        self._socket.sendall(f"{head}Content-Length: {len(body)}\r\n\r\n{body}".encode())
        self._socket.setblocking(False)

    def response(self, keep_waiting: Callable[[], bool] = lambda: False) -> tuple[int, dict[str, Any]]:
        """Waits for the status and the first line of the body. `keep_waiting` can extend the patience."""
        status = int(self._await_line(keep_waiting)[9:12])
        while self._await_line(keep_waiting).strip():
            pass  # a header
        return status, {} if status == 204 else json.loads(self._await_line(keep_waiting))

    def read_line(self) -> bytes | None:
        """Returns the next line, or None if it has not arrived."""
        while b"\n" not in self._buffer:
            before = _Time.now()
            try:
                data = self._socket.recv(4096)
            except BlockingIOError:
                if not self._buffer:
                    self.empty_at = before
                return None
            if not data:
                raise ConnectionError("the agent has closed the connection")
            self._buffer += data
        line, _, self._buffer = self._buffer.partition(b"\n")
        return line

    def _await_line(self, keep_waiting: Callable[[], bool]) -> bytes:
        while (line := self.read_line()) is None:
            if self._patience <= 0 and not keep_waiting():
                raise TimeoutError("the agent has not responded in time")
            self._patience -= _POLL
            with selectors.DefaultSelector() as selector:
                selector.register(self._socket, selectors.EVENT_READ)
                selector.select(_POLL)
        return line

    def close(self) -> None:
        with contextlib.suppress(OSError):
            self._socket.shutdown(socket.SHUT_RDWR)  # a forked child might have a copy
        self._socket.close()
