# DistLocks.

holdersOf(lock): lock.?status.?holders.orValue([])
recordsOf(lock): lock.?status.?done.orValue([])
isParent(lock): lock.?spec.?perKey.orValue(false)
hasHub(lock): lock.?spec.?hub.hasValue()

isOwningLock(owner): owner.kind == 'DistLock' && isController(owner)

# For example, orders.4711 is a key of orders.
isKeyName(name, parentName): name.startsWith(parentName + '.') && !name.substring(size(parentName) + 1).contains('.')
