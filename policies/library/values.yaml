# The syntax of a request's values. internal/grammar has the same rules in Go.

# The rest of a list that is too long stays in one piece.
splitLocks(text): text.split(',', maxLocks + 1)
lockNamesIn(text): splitLocks(text).map(name, name.trim())
canonicalLocks(text): lockNamesIn(text).join(',')

# One lock is NAME or NAMESPACE/NAME.
namesNamespace(lock): lock.contains('/')
namespaceIn(lock): lock.substring(0, lock.indexOf('/'))
nameIn(lock): lock.substring(lock.indexOf('/') + 1)

canonicalWord(text): |
  ['Exclusive', 'Shared', 'Wait', 'Skip', 'Run', 'Fail', 'true']
    .filter(word, word.lowerAscii() == text.lowerAscii())[?0].orValue(text)

# CEL's durations have no days, so '1d12h' becomes '36h'.
daysOf(text): double(text.substring(0, text.indexOf('d')))
restAfterDays(text): duration('0s' + text.substring(text.indexOf('d') + 1))
canonicalDuration(text): |
  text.contains('d') && text.matches(durationPattern)
    ? cel.bind(seconds, int(daysOf(text) * 86400.0 + 0.5) + restAfterDays(text).getSeconds(),
        seconds % 3600 == 0 ? string(seconds / 3600) + 'h' : string(seconds) + 's')
    : text

# The form by which the values of an annotation are compared. An invalid value stays invalid.
canonicalValue(key, value): |
  cel.bind(trimmed, string(value).trim(),
    key == lockKey ? canonicalLocks(trimmed)
    : key in ['distlock.dev/mode', 'distlock.dev/if-held', 'distlock.dev/if-outdated'] ? canonicalWord(trimmed)
    : key in [aheadKey, 'distlock.dev/wait-timeout'] ? canonicalDuration(trimmed)
    : string(value))

# These take a canonical value.
isDuration(text): text != '' && text.matches(durationPattern)
isPriority(text): isDuration(text) && duration(text) <= duration('1h')
priorityRule: "' must be a duration of at most an hour, such as 10m or 90s'"

isBooleanWord(text): text.lowerAscii() in booleanWords
