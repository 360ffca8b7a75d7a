package protocol

// IsNewerThan reports whether a Job would supersede another one of its group.
func (m GroupMember) IsNewerThan(other GroupMember) bool { return compareAge(m, other) > 0 }
