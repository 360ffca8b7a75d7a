# The syntax of a request's values. internal/grammar has the same rules in Go.

# The rest of a list that is too long stays in one piece.
splitLocks(text): text.split(',', maxLocks + 1)
lockNamesIn(text): splitLocks(text).map(name, name.trim())
canonicalLocks(text): lockNamesIn(text).join(',')
