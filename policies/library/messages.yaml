# Parts of rejections and warnings.

annotationField(key): |
  'metadata.annotations[' + key + ']'
labelField(key): |
  'metadata.labels[' + key + ']'

# A message is limited to 5 kB.
maxQuotedLength: 260
quoted(text): |
  strings.quote(size(text) > maxQuotedLength ? string(text).substring(0, maxQuotedLength) + '…' : string(text))

# This continues the advice to recreate the Job of the request.
afterDeletingJob: |
  ', after deleting it and its pods: kubectl delete -n ' + request.namespace + ' job ' + request.name + ' --cascade=foreground'

requestIsImmutable: |
  ': cannot be changed while the Job is waiting or running, unlike distlock.dev/ahead; recreate the Job'

resumeAdvice: |
  'To let it request its lock, run kubectl distlock resume -n ' + request.namespace + ' job/' + request.name
pauseAdvice: |
  'To stop it until later, run kubectl distlock pause -n ' + request.namespace + ' job/' + request.name + ' --reason REASON'
