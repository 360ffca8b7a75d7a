# DistLocks.

holdersOf(lock): lock.?status.?holders.orValue([])
recordsOf(lock): lock.?status.?done.orValue([])

isOwningLock(owner): owner.kind == 'DistLock' && isController(owner)

# For example, orders.4711 is a key of orders.
isKeyName(name, parentName): name.startsWith(parentName + '.') && !name.substring(size(parentName) + 1).contains('.')
