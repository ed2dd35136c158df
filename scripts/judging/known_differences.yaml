# The differences between our API server and upstream's that do not fail `scripts/judge-api`.
# An entry with `before: 34` holds only for the releases before 1.34.
# Each other key beside `reason` is a regular expression for that field of a `Difference`, and all of them must match.
# Keep them narrow, because an entry hides whatever it matches. The request of a sequence has one line for each step.

- reason: Upstream fills in a Job's labels and a claim's phase on reading, so an unchanged update writes them.
  request: ^sequence (Job|PersistentVolumeClaim)\n
  ours: ^unchanged$
  real: ^written$
- reason: Upstream writes a custom resource's empty metadata fields and drops them on reading, so it writes again.
  request: '(?s)^sequence Widget\n.*"annotations": (null|\{\})'
  ours: ^unchanged(; [^;]* has an old time)?$
  real: ^written(; [^;]* has a new time)?$
- reason: Upstream takes an empty value in a network policy or a webhook for a change, and raises the generation.
  request: '(?s)^sequence (NetworkPolicy|\w+WebhookConfiguration)\n.*(\[\]|"matchLabels": \{\}|"caBundle": "")'
  ours: ^(unchanged; )?([^;]* has an old time; )?\.metadata\.generation = \d+$
  real: ^(written; )?([^;]* has a new time; )?\.metadata\.generation = \d+$
- reason: Upstream writes an empty certificate and drops it on reading, so it writes again.
  request: '(?s)^sequence CertificateSigningRequest\n.*"certificate": ""'
  ours: ^unchanged$
  real: ^written$
- reason: Upstream can prune all metadata before it calls a conversion webhook, and then fails.
  real: 'failed to prune fields: .* returned invalid metadata'
- reason: Upstream loses emptied annotations between versions while it prunes, and then prunes other managers' too.
  request: '^sequence Widget\n(?=(?s:.*)example/v1)(?=(?s:.*)example/v2)(.*\n)+ *\w+: (apply|force) .*$'
  ours: \.metadata\.annotations
  real: ^((written|[^;]* has a new time|manager \d is [^;]*)(; |$))*$
- reason: An autoscaler's v1 has annotations that its v2 lacks, and the owners of that map can differ between them.
  request: (?s)^sequence HorizontalPodAutoscaler\n(?=.*autoscaling/v1)(?=.*autoscaling/v2)
  either: (?m)\.metadata\.annotations(;|$)
- reason: Upstream fills in empty labels from the template on reading, also after a write to the status.
  request: '^sequence (Job|ReplicationController)\n(.*\n)+ *\w+: \w+ /status .*$'
  ours: ^$
  real: ^(\.metadata\.labels\.[^;]*(; |$))+$
- reason: Upstream takes an update's other spelling of a quantity in an atomic list for a change of that list.
  request: '^sequence StatefulSet\n(.*\n)+ *\w+: (?!apply|force).*"storage": "1024Mi".*$'
  real: Update apps/v1 / (owns \.spec\.volumeClaimTemplates|has a new time$)
- reason: Upstream does the same with a quantity among the counters of a ResourceSlice.
  request: '^sequence ResourceSlice\n(.*\n)+ *\w+: (?!apply|force).*"sharedCounters".*"value": "(1000m|1024Mi)".*$'
  real: Update resource\.k8s\.io/v1 / owns \.spec\.sharedCounters$
- reason: We drop an applied null after a conversion webhook, so it does not conflict with the other version's managers.
  request: '^sequence Widget\n(.*\n)+ *\w+: apply .*"renamed\.example/.*"spec".*null.*$'
  real: Apply failed with
- reason: We prune an autoscaler in the request's version, and upstream in each manager's. Unowned values can differ.
  request: '^sequence HorizontalPodAutoscaler\n(.*\n)*.*autoscaling/(v\d).*\n(.*\n)* *\w+: (apply|force) .*autoscaling/(?!\2).*$'
  ours: &autoscaler ^((\.(spec|status|metadata\.annotations\.autoscaling)\.[^;]*|\.metadata\.generation = \d+|[^;]* time|written|unchanged)(; |$))*$
  real: *autoscaler
- reason: Before v1.36, upstream lets a write to a ServiceCIDR set its status.
  before: 36
  request: (?s)^(\w+ ServiceCIDR /status|sequence ServiceCIDR\n.* /status .*\n[^\n]* / [^\n]*$)
  either: status.*conditions
- reason: Upstream creates a missing Service when its status is applied. We never create an object through a subresource.
  request: '^sequence Service\n(.*\n)* *\w+: (apply|force) /status .*$'
  ours: ^code 404
  real: ^code 201$
- reason: We refuse an applied value of the wrong type before we look for conflicts.
  request: ^apply
  ours: ^400 failed to convert new object
  real: ^409 Apply failed with
- reason: An empty map counts as absent here, so adding one does not change an immutable object.
  request: '^sequence (ConfigMap|Secret)\n(.*\n)+.*"(binaryData|data)": \{\}.*$'
  ours: ^code 200$
  real: field is immutable when `immutable` is set$
- reason: An empty list counts as absent here, so a ResourceSlice may have one of counters or of devices beside the other.
  request: '"(sharedCounters|devices)": \[\]|/(sharedCounters|devices) = \[\]'
  ours: ^(code )?20[01]
  real: only one of `sharedCounters` or `devices` is allowed
- reason: v1.35 keeps the time of an allocation although its gate is off. We drop it.
  before: 36
  ours: ^$
  real: ^\.status\.allocation\.allocationTimestamp = [^;]*$
- reason: Upstream cannot merge a strategic patch into a free-form field. We can.
  real: unable to find api field in struct RawExtension

- reason: A resourceVersion that is not a number gets 500 upstream, and is a failed precondition here.
  ours: ^409 Operation cannot be fulfilled
  real: strconv\.ParseUint
- reason: A runtimeClassName that is not a valid name gets 500 upstream.
  request: /runtimeClassName =
  real: ^500 invalid resource name
- reason: Upstream panics if a strategic patch has a list or a map as a merge key.
  request: ^strategic .* = [\[{]
  ours: ^4
  real: dropped the connection
- reason: Go's zero time counts as unset here.
  request: ^(?!sequence).*"0001-01-01T00:00:00Z"
- reason: We refuse a time beyond the year 9999, which no client could read back.
  ours: year outside of range
- reason: We refuse a fieldsV1 that is not an object. Upstream ignores those managed fields.
  request: /managedFields/0/fieldsV1 =
  ours: ^4
  real: ^20
- reason: Upstream drops selfLink only when it stores an object, so a dry run returns it.
  level: result
  real: '^200 .*"selfLink"'
- reason: In a patch, upstream reads a number beyond 64 bits as a float, and lets it overflow an integer field.
  request: ^(strategic|apply) .*(9223372036854775808|1e\+300)
  ours: ^4
- reason: A Job whose name is no label value is refused here for the labels that it takes from its template too.
  request: ^create Job /metadata/name =
  ours: ^422 .*metadata\.labels
  real: ^422
- reason: Before v1.36, upstream does not check the names in a VolumeAttachment that may not change anyway.
  before: 36
  request: ^(merge|strategic) VolumeAttachment /spec
  ours: ^422 .*spec\.(attacher|source).*field is immutable
  real: ^422 .*field is immutable
- reason: Before v1.35, an empty driver name gets a second error. We give it in no release.
  before: 35
  ours: '^422 .*[dD]river\S*: Required value'
  real: '^422 .*[dD]river\S*: Invalid value: "": a lowercase RFC 1123'
- reason: Before v1.35, the errors of a VolumeAttributesClass have another order.
  before: 35
  level: text
  ours: ^422 VolumeAttributesClass.*\[.*updates to \w+ are forbidden
- reason: The error names a source file, which upstream's other two servers and other builds have elsewhere.
  level: text
  real: in scheme "(pkg/apiserver|k8s\.io)/
- reason: A tag prints a duplicate item of a device API with its fields in another order, and with their zero values.
  level: text
  request: '^\w+ Resource(Claim|ClaimTemplate|Slice) '
  either: '\A422 .*\]: Duplicate value: \{.*\n422 .*\]: Duplicate value: \{'
- reason: Upstream adds warnings about its internal type when it refuses a patch that removes the apiVersion.
  level: text
  request: ^merge \w+ /apiVersion = (""|null)$
- reason: Upstream quotes a refused strategic patch after it has removed the nulls.
  level: text
  ours: '^422 .*patch: Invalid value: "map.*:<nil>'
- reason: A type error names another Go type than upstream's, or the other one of two wrong fields.
  level: text
  ours: cannot unmarshal \w+ .*into Go|cannot convert int64 to (string|\[\]uint8)|unrecognized type. (\[\]uint8|string)
  real: cannot unmarshal \w+ .*into Go|cannot convert int64 to \w+\.|cannot restore (slice|struct)|parsing time|expected map
- reason: An error escapes an unusual character otherwise, because upstream's way depends on the field's Go type.
  level: text
  request: '"\\(u0000|u00e9|n)"'
  either: \\u0000|\x00|\\xc3|RuntimeClass "\\n"|"\\u00e9"[]}]*. field is immutable
- reason: An error prints a malformed list item or its key otherwise.
  level: text
  ours: failed to create typed patch object .*[\[,]\w+=[\[{]|list element types are not identical
- reason: A quantity beyond 64 bits counts as the largest one here.
  request: '"(1e400|100E)"|1e\+300|9223372036854775808'
  ours: "9223372036854775807"
- reason: We refuse all managedFields in an apply. Upstream overlooks malformed ones, or words the refusal otherwise.
  request: ^apply \w+ /metadata/managedFields
  ours: ^400 .*managedFields
- reason: An image whose name cannot be parsed gets the pull policy IfNotPresent upstream. It runs on neither server.
  request: /image = "(?![a-z0-9./]{1,20}")
  real: '"[iI]magePullPolicy": ?"IfNotPresent"'
- reason: Upstream also checks the alternatives of a device request that may have none. We report only that it has them.
  request: /firstAvailable
  ours: ^422 .*but multiple fields are set
  real: ^422 .*but multiple fields are set
- reason: An empty list counts as absent here, so an error prints it as null.
  level: text
  request: = \[\]$
  ours: 'null'
- reason: Empty Base64 counts as absent here. Upstream prints it as empty, or takes it for a change.
  request: ^\w+ (CertificateSigningRequest /spec/request|\w+WebhookConfiguration \S+/caBundle) = ("(\\n)?"|\[\])$
  either: 'spec\.request: Invalid value: null|\A200 .*"generation": 1,.*\n200 .*"generation": 2,'
- reason: Upstream takes an emptied list or selector of a network policy for a change, and raises the generation.
  request: '^\w+ NetworkPolicy /spec/\S+ = (\[\]|\{\}|null|\{"[^"]*": null\})$'
  ours: '^200 .*"generation": 1,'
  real: '^200 .*"generation": 2,'
- reason: Upstream reads a quantity that is given as a number beyond 64 bits as a float, and spells it otherwise.
  request: ^\w+ \w+ \S+ = (9223372036854775808|1e\+300)$
  real: ^20. .*"(9223372036854776k|1e\+300)"
- reason: Before v1.37, upstream lets a new pod name its own QoS class. We always compute it.
  before: 37
  level: result
  request: ^create Pod /status/qosClass =
- reason: v1.35 keeps the observed generations in a definition's status although their gate is off. We drop them.
  before: 36
  level: result
  request: ^status CustomResourceDefinition .*"observedGeneration"
  real: '"observedGeneration"'
- reason: Upstream returns the emptied conditions of a definition as an empty list, and we return them as null.
  level: raw
  ours: ^only \['\.status\.conditions=null'\]$
  real: ^only \['\.status\.conditions=\[\]'\]$
- reason: Each server finds an APIService unavailable in the background, and one of them is first.
  level: result
  either: \A(?!.*"ServiceNotFound".*\n.*"ServiceNotFound")200 (?s:.*)"ServiceNotFound"
- reason: Each server establishes a definition in the background, and one of them is first.
  level: result
  either: \A(?!.*"InitialNamesAccepted".*\n.*"InitialNamesAccepted")(?=(?s:.*)"InitialNamesAccepted")200 .*\n200
  request: ^(merge|strategic|apply) CustomResourceDefinition /
- reason: Each server stamps a device's taint by its own clock, and a second can begin between them.
  level: result
  either: '\A(.*"timeAdded": "[-\d]+T\d\d):[^"]*(.*)\n\1:[^"]*\2\Z'
- reason: Each server marks a dangling FlowSchema in the background, and one of them is first.
  level: result
  either: \A(?!.*"Dangling".*\n.*"Dangling")200 (?s:.*)"Dangling"

- reason: Before v1.34, upstream words some refusals otherwise, and prints their values in Go's syntax.
  before: 34
  level: text
  either: \A(4\d\d) .* (\[.*\])\n\1 .* \2\Z
- reason: Before v1.34, upstream does not validate the pod spec of a StatefulSet. Its pods would be refused.
  before: 34
  request: ^(sequence StatefulSet\n|\w+ StatefulSet /spec)
  ours: 422 .*spec\.template\.spec\.
- reason: Before v1.34, the error about a changed driver of a CSINode names another field.
  before: 34
  real: '^422 .*CSINodeDriver: Invalid value'
- reason: Before v1.33, a write to a pod or a Node drops the status fields of disabled features. We keep them.
  before: 33
  request: (?s)^sequence (Pod|Node)\n.* /status .*\n[^\n]* / [^\n]*$
  ours: ^(\.status\.(runtimeHandlers|features|resize|\w+Statuses\[\d+\]\.(allocatedResources|resources|user))[^;]*(; |$))+$
- reason: Some releases before v1.34 misspell a field in an error.
  before: 34
  real: '^422 .*(spec\.matchResouces\.|status\.allocatedResourceStatus:)'
- reason: Before v1.31, some requests that change nothing are written with a new time, as an apply of an empty list.
  before: 31
  request: '(?s)^sequence (Widget\n|.*(apply|force) [^\n]*(\{\}|\[\]|null)[^\n]*$)'
  ours: ^unchanged; [^;]* has an old time$
  real: ^written; [^;]* has a new time$
- reason: Older releases take empty parameters of a StorageClass for a change. v1.36 does not, and neither do we.
  before: 36
  request: '(?s)^sequence StorageClass\n.*"parameters": \{\}[^\n]*$'
  ours: ^code 200$
  real: updates to parameters are forbidden
