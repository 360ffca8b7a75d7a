# Expressions that several policies share.

keysToSearch(entries): |
  entries.size() <= 256 ? dyn(entries) : dyn(variables.knownKeys.filter(k, k in entries))

heldBackValues: |
  {'prefix': heldBackPrefix, 'byManifest': heldBackByManifest, 'pattern': heldBackPattern}

gatedBeforeOrAfter: |
  [dyn(object), dyn(oldObject)].exists(o, o != null && o.metadata.?labels[?'distlock.dev/gated'].hasValue())
