# Field managers show which tool has written an object. A caller can choose any name, so these must never grant a right.

kubernetesManager: "'kube-controller-manager'"
pluginManager: "'kubectl-distlock'"
patchManager: "'kubectl-patch'"
editManager: "'kubectl-edit'"
labelManager: "'kubectl-label'"
annotateManager: "'kubectl-annotate'"
# This is a part of the name, because Flux and Terraform have their own names for Helm.
helmManagerPart: "'helm'"

# The field manager that the request names. It is empty for a client that sends none.
fieldManager: request.options.?fieldManager.orValue('')

# A change by a person, as opposed to applying a manifest.
isEditedWithKubectl: fieldManager in [patchManager, editManager, labelManager, annotateManager]
isDeliberate: isEditedWithKubectl || fieldManager == pluginManager

# The parameter "manager" below is an entry of this list.
managersOf(o): o.metadata.?managedFields.orValue([])

nameOf(manager): manager.?manager.orValue('')
isApplier(manager): manager.?operation.orValue('') == 'Apply'
specFieldsOf(manager): dyn(manager).?fieldsV1[?'f:spec'].orValue(dyn({}))
ownsSpecField(manager, field): dyn(manager).?fieldsV1[?'f:spec'][?field].hasValue()
ownsLabel(manager, field): dyn(manager).?fieldsV1[?'f:metadata'][?'f:labels'][?field].hasValue()
ownsOwners(manager): dyn(manager).?fieldsV1[?'f:metadata'][?'f:ownerReferences'].hasValue()

isWrittenOnlyByKubernetes(o): |
  managersOf(o).size() == 1 && managersOf(o).all(manager, nameOf(manager) == kubernetesManager)

# The manifest of a client-side apply, in JSON.
lastAppliedKey: "'kubectl.kubernetes.io/last-applied-configuration'"
lastAppliedOf(o): annotation(o, lastAppliedKey)
