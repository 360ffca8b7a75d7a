package remedy

// UpdateKeys is the remedy for per-key locks that differ from their parent. Its arguments are the namespace, the
// space-separated locks and a merge patch of their spec.
const UpdateKeys Remedy = "To apply the parent's settings: kubectl patch -n %s distlock %s --type=merge -p '%s'"
