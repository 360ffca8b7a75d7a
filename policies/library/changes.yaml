# What an update changes in maps of labels or annotations.

# One map, as it was and as it is to be. The path is for messages.
mapUpdate(path, before, after): |
  {'path': dyn(path), 'before': dyn(before), 'after': dyn(after)}

metadataUpdates: |
  [mapUpdate('metadata.annotations', annotationsOf(oldObject), annotationsOf(object)),
   mapUpdate('metadata.labels', labelsOf(oldObject), labelsOf(object))]

changesMetadata: |
  object.metadata.?annotations != oldObject.metadata.?annotations || object.metadata.?labels != oldObject.metadata.?labels

# A policy that uses this declares the variable knownKeys.
keysOfEither(before, after): |
  isSmall(before) && isSmall(after)
    ? dyn(before.map(key, key) + after.filter(key, !(key in before)))
    : dyn(variables.knownKeys)

changedKeys(update): |
  update.before == update.after ? []
  : keysOfEither(update.before, update.after).filter(key, update.before[?key] != update.after[?key])

fieldIn(update, key): |
  update.path + '[' + key + ']'

# A validating policy cannot flatten a list on Kubernetes 1.32. So it keeps a list of the changed fields for each map.
areAllEmpty(fieldsByMap): fieldsByMap.all(fields, fields.size() == 0)
joinAll(fieldsByMap): fieldsByMap.filter(fields, fields.size() > 0).map(fields, fields.join(', ')).join(', ')
