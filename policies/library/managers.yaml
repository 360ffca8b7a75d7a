# Field managers show which tool has written an object. A caller can choose any name, so these must never grant a right.

kubernetesManager: "'kube-controller-manager'"
# This is a part of the name, because Flux and Terraform have their own names for Helm.
helmManagerPart: "'helm'"

# The parameter "manager" below is an entry of this list.
managersOf(o): o.metadata.?managedFields.orValue([])

nameOf(manager): manager.?manager.orValue('')

isWrittenOnlyByKubernetes(o): |
  managersOf(o).size() == 1 && managersOf(o).all(manager, nameOf(manager) == kubernetesManager)
