package remedy

// Remedies for a key that has no owner, and so does not follow its parent.
const (
	ReattachKey Remedy = "To make it follow its parent, see " + Manual + "tasks/per-key.md#reattach-a-key"
	AlignKey    Remedy = "Unless that is intended, give the key the value of its parent. " + ReattachKey
)
