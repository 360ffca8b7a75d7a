#!/usr/bin/env python3
"""Books entries while holding the DistLock ledger, using the agent (docs/tasks/agent.md) and Python's standard library.

ledger.py ENTRY...    writes each entry to $STORE, which must reject stale fencing tokens
"""
import contextlib
import http.client
import json
import os
import socket
import sys
import threading
import urllib.request


class AlreadyDone(Exception):
    """The work named by the option `once` has already succeeded, so the lock was not acquired."""


class Hold:
    """Acquires a lock and holds it until the with block ends. Stop working when `lost` is set."""

    def __init__(self, lock, **options):
        self.lost = threading.Event()
        self._connection = http.client.HTTPConnection(os.environ.get("DISTLOCK_AGENT", "127.0.0.1:7717"))
        secret = os.environ.get("DISTLOCK_AGENT_SECRET", "")
        self._connection.request("POST", "/v1/locks/" + lock, json.dumps(options), {"Authorization": "Bearer " + secret})
        self._response = self._connection.getresponse()  # blocks until the lock is acquired
        if self._response.status == 204:
            raise AlreadyDone(options["once"])
        if self._response.status != 200:
            raise RuntimeError(self._response.read().decode())
        first = json.loads(self._response.readline())
        self.token = first["token"]
        threading.Thread(target=self._listen, args=[first], daemon=True).start()

    def _listen(self, line):
        try:
            while "lost" not in line:
                self._connection.sock.settimeout(line["validForSeconds"])
                line = json.loads(self._response.readline())
        except (OSError, ValueError):
            pass  # the agent has exited or stopped sending heartbeats
        self.lost.set()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        with contextlib.suppress(OSError):  # the agent may have exited
            self._connection.sock.shutdown(socket.SHUT_RDWR)  # this releases the lock


def book(entry, token):
    """Sends the token so that the store can reject a late write. For databases, see docs/tasks/fencing.md."""
    request = urllib.request.Request(os.environ["STORE"], entry.encode(), {"Fencing-Token": token}, method="PUT")
    urllib.request.urlopen(request).close()


if __name__ == "__main__":
    with contextlib.suppress(AlreadyDone), Hold("ledger", waitSeconds=600) as hold:
        for entry in sys.argv[1:]:
            if hold.lost.is_set():
                sys.exit("the lock was lost")
            book(entry, hold.token)
