name: Feature request
description: Describe a task that DistLock does not support.
labels: [enhancement]
body:
- type: markdown
  attributes:
    value: >-
      Read the [scope of the project](https://github.com/distlock-dev/distlock/blob/main/CONTRIBUTING.md#scope) first.
      It lists the parts that take only fixes, and what is not a goal.
- type: textarea
  id: task
  attributes:
    label: What are you trying to do?
    description: Describe your workload, and what goes wrong today.
  validations:
    required: true
- type: textarea
  id: tried
  attributes:
    label: What have you tried?
    description: Name any setting or workaround, and say why it is not enough.
- type: textarea
  id: proposal
  attributes:
    label: What do you propose?
