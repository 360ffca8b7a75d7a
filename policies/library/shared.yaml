# Expressions that several policies share.

heldBackValues: |
  {'prefix': heldBackPrefix, 'byManifest': heldBackByManifest, 'pattern': heldBackPattern}

gatedBeforeOrAfter: |
  [dyn(object), dyn(oldObject)].exists(o, o != null && o.metadata.?labels[?'distlock.dev/gated'].hasValue())
