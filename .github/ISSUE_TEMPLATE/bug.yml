name: Bug report
description: Report something that does not work as the manual says.
labels: [bug]
body:
- type: markdown
  attributes:
    value: >-
      If two holds have conflicted, or a Job has started without its lock,
      [report that privately](https://github.com/distlock-dev/distlock/security/advisories/new) instead.
- type: textarea
  id: problem
  attributes:
    label: What happened, and what did you expect?
  validations:
    required: true
- type: textarea
  id: steps
  attributes:
    label: How can we reproduce it?
    description: Include the commands, the lock and the workload's annotations. Remove any secrets.
  validations:
    required: true
- type: textarea
  id: versions
  attributes:
    label: Versions
    description: >-
      Paste the output of `kubectl distlock version` and `kubectl version`. Add the controller's image, your Kubernetes
      distribution, and the version of any DistLock client that you use.
    render: text
  validations:
    required: true
- type: textarea
  id: doctor
  attributes:
    label: Output of doctor
    description: >-
      Paste the output of `kubectl distlock doctor -n NAMESPACE`, which changes nothing in your cluster. Remove any names
      that must stay private. If you cannot run it, say why.
    render: text
  validations:
    required: true
