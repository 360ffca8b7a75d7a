package protocol

// A quorum lock is held in a majority of several clusters, each of which issues its own tokens. After the grants, and
// before its holder starts, the client stores the greatest of those tokens in a majority with Mark. Otherwise the next
// holder could get a smaller token from another majority (rule: fencing).

// Majority returns how many of n clusters must grant a quorum lock. Any two majorities intersect.
func Majority(n int) int { return n/2 + 1 }

// Mark raises the lock's fencing token to at least the given one, while the owner holds it, so that later grants get
// greater tokens. It can return ErrNotHeld or ErrRevoked.
func (s State) Mark(owner string, token, mark int64) (State, error) {
	i, err := s.findHold(owner, token)
	switch {
	case err != nil:
		return s, err
	case s.Status.Holders[i].RevokeTime != nil:
		return s, ErrRevoked
	}
	return s.Raise(mark), nil
}
