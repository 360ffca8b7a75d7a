# DistLocks.

holdersOf(lock): lock.?status.?holders.orValue([])
recordsOf(lock): lock.?status.?done.orValue([])
