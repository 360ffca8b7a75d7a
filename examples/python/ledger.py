#!/usr/bin/env python3
"""Books entries while holding the DistLock ledger, using the agent (docs/services/agent.md).

ledger.py ENTRY...    writes each entry to $STORE, which must reject stale fencing tokens
"""

import os
import sys
import urllib.request

# Your own program installs or copies the client, and does not need this line.
sys.path.insert(0, os.path.join(os.path.dirname(__file__), "../../clients/python"))

import distlock


def book(entry: str, token: int) -> None:
    """Sends the token so that the store can reject a late write. For SQL, see docs/services/transactions.md."""
    request = urllib.request.Request(os.environ["STORE"], entry.encode(), {"Fencing-Token": str(token)}, method="PUT")
    urllib.request.urlopen(request).close()


if __name__ == "__main__":
    with distlock.hold("ledger", wait=600) as hold:
        for entry in sys.argv[1:]:
            hold.check()
            book(entry, hold.token)
