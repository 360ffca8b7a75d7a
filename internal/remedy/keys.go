package remedy

// Remedies for a key that has no owner, and so does not follow its parent.
const (
	ReattachKey Remedy = "To make it follow its parent, see " + Manual + "locks/per-key.md#reattach-a-key"
	AlignKey    Remedy = "Unless that is intended, give the key the value of its parent. " + ReattachKey
)

// SuspendCooldownOfKey is SuspendCooldown for a key that follows its parent.
const SuspendCooldownOfKey Remedy = "Turning the cooldown off in its parent, DistLock %s, would end that of every key. Instead, detach this key, " +
	"set its spec.minHoldSeconds to 0, repeat this command, and reattach the key once the reruns have released it. See " +
	Manual + "locks/per-key.md#give-one-key-its-own-settings"
