- policy: {mutations: [{patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{data: {'colour': object.data.colour + '!'}}"}}]}
  shown: data
  answer: [201, {colour: red!}]
- policy: {mutations: [{patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{data: {'colour': object.data.colour + '!'}}"}}, {patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{data: {'colour': object.data.colour + '!'}}"}}]}
  shown: data
  answer: [201, {colour: red!!}]
- policy: {mutations: [{patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{data: {'colour': object.data.colour + '!'}}"}}], reinvocationPolicy: IfNeeded}
  shown: data
  answer: [201, {colour: red!!}]
- policy: {mutations: [{patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{data: {'colour': object.data.colour + '!'}}"}}]}
  request: update
  shown: data
  answer: [200, {colour: blue!}]
- policy: {mutations: [{patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{data: {'colour': object.data.colour + '!'}}"}}]}
  request: delete
  answer: [200]
- policy: {mutations: [{patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{data: {'colour': object.data.colour + '!'}}"}}], matchConditions: [{name: c0, expression: "false"}]}
  shown: data
  answer: [201, {colour: red}]
- policy: {mutations: [{patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{data: {'colour': object.data.colour + '!'}}"}}], matchConditions: [{name: c0, expression: object.a == 1}]}
  answer: [403, Invalid, "policy 'NAME' with binding 'NAME' denied request: expression 'object.a == 1' resulted in error: no such key: a"]
- policy: {mutations: [{patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{data: object.a}"}}, {patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{data: object.b}"}}]}
  shown: details
  answer: [403, Invalid, "policy 'NAME' with binding 'NAME' denied request: expression 'Object{data: object.a}' resulted in error: no such key: a", {causes: [{message: "policy 'NAME' with binding 'NAME' denied request: expression 'Object{data: object.a}' resulted in error: no such key: a"}, {message: "policy 'NAME' with binding 'NAME' denied request: expression 'Object{data: object.b}' resulted in error: no such key: b"}], kind: configmaps, name: NAME}]
- policy: {mutations: [{patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{data: object.a}"}}, {patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{data: {'colour': object.data.colour + '!'}}"}}], failurePolicy: Ignore}
  shown: data
  answer: [201, {colour: red!}]
- policy: {mutations: [{patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{data: {params.data.colour: variables.a}}"}}], paramKind: {apiVersion: v1, kind: ConfigMap}, variables: [{name: a, expression: namespaceObject.metadata.name}]}
  binding: {paramRef: {selector: {matchLabels: {is: colour}}, parameterNotFoundAction: Deny}}
  shown: data
  answer: [201, {blue: default, colour: red, red: default}]
- policy: {mutations: [{patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{data: {'colour': object.data.colour + '!'}}"}}, {patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{data: {'seen': variables.a}}"}}], variables: [{name: a, expression: object.data.colour}]}
  shown: data
  answer: [201, {colour: red!, seen: red!}]
- policy: {mutations: [{patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{data: {'colour': object.data.colour + '!'}}"}}], paramKind: {apiVersion: v1, kind: ConfigMap}}
  binding: {paramRef: {name: none, parameterNotFoundAction: Deny}}
  answer: [403, Forbidden, "policy 'NAME' with binding 'NAME' denied request: failed to configure binding: no params found for policy binding with `Deny` parameterNotFoundAction"]
- policy: {mutations: [{patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{data: {'colour': object.data.colour + '!'}}"}}], paramKind: {apiVersion: v1, kind: Nope}}
  answer: [403, Forbidden, "policy \"NAME\" denied request: failed to configure policy: failed to find resource referenced by paramKind: '/v1, Kind=Nope'"]
- policy: {mutations: [{patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{data: {'colour': object.data.colour + '!'}}"}}], paramKind: {apiVersion: v1, kind: ConfigMap}}
  binding: {paramRef: {name: a, parameterNotFoundAction: Deny}}
  rows: true
  answer: [{Mutations: 1, ParamKind: v1/ConfigMap}, {ParamRef: "*/a", PolicyName: NAME}]
- policy: {mutations: [{patchType: JSONPatch, jsonPatch: {expression: "[JSONPatch{op: 'add', path: '/metadata/labels/' + jsonpatch.escapeKey('a.b/c'), value: 'd'}]"}}]}
  shown: metadata labels
  answer: [201, {a.b/c: d, app: web}]
- policy: {mutations: [{patchType: JSONPatch, jsonPatch: {expression: "[JSONPatch{op: 'move', from: '/data/colour', path: '/data/b'}]"}}]}
  shown: data
  answer: [201, {b: red}]
- policy: {mutations: [{patchType: JSONPatch, jsonPatch: {expression: "[JSONPatch{op: 'test', path: '/data/colour', value: 'blue'}, JSONPatch{op: 'remove', path: '/data'}]"}}]}
  shown: data
  answer: [201, {colour: red}]
- policy: {mutations: [{patchType: JSONPatch, jsonPatch: {expression: "[JSONPatch{op: 'test', path: '/data/none', value: 'a'}]"}}]}
  shown: data
  answer: [201, {colour: red}]
- policy: {mutations: [{patchType: JSONPatch, jsonPatch: {expression: "[JSONPatch{op: 'test', path: '/a/b', value: 'a'}]"}}]}
  shown: data
  answer: [403, Invalid, "policy 'NAME' with binding 'NAME' denied request: JSON Patch: test operation does not apply: is missing path: /a/b: missing value"]
- policy: {mutations: [{patchType: JSONPatch, jsonPatch: {expression: "[JSONPatch{op: 'remove', path: '/data/none'}]"}}]}
  answer: [403, Invalid, "policy 'NAME' with binding 'NAME' denied request: JSON Patch: error in remove for path: '/data/none': Unable to remove nonexistent key: none: missing value"]
- policy: {mutations: [{patchType: JSONPatch, jsonPatch: {expression: "[JSONPatch{op: 'add', path: '/a/b', value: 1}]"}}]}
  answer: [403, Invalid, "policy 'NAME' with binding 'NAME' denied request: JSON Patch: add operation does not apply: doc is missing path: \"/a/b\": missing value"]
- policy: {mutations: [{patchType: JSONPatch, jsonPatch: {expression: "[JSONPatch{op: 'replace', path: '/data/none', value: 'a'}]"}}]}
  shown: data
  answer: [201, {colour: red, none: a}]
- policy: {mutations: [{patchType: JSONPatch, jsonPatch: {expression: "[JSONPatch{op: 'add', path: '/nope', value: 1}]"}}]}
  answer: [500, InternalError, "Internal error occurred: strict decoding error: unknown field \"nope\""]
- policy: {mutations: [{patchType: JSONPatch, jsonPatch: {expression: "[JSONPatch{op: 'add', path: '/data/a', value: 1}]"}}]}
  answer: [500, InternalError, "Internal error occurred: json: cannot unmarshal number into Go struct field ConfigMap.data of type string"]
- policy: {mutations: [{patchType: JSONPatch, jsonPatch: {expression: "[JSONPatch{op: 'eat', path: '/data'}]"}}]}
  answer: [403, Invalid, "policy 'NAME' with binding 'NAME' denied request: JSON Patch: Unexpected kind: eat"]
- policy: {mutations: [{patchType: JSONPatch, jsonPatch: {expression: "[JSONPatch{op: 'add', path: '/data/a b', value: 'a'}]"}}]}
  answer: [422, Invalid, "ConfigMap \"NAME\" is invalid: data[a b]: Invalid value: \"a b\": a valid config key must consist of alphanumeric characters, '-', '_' or '.' (e.g. 'key.name',  or 'KEY_NAME',  or 'key-name', regex used for validation is '[-._a-zA-Z0-9]+')"]
- policy: {mutations: [{patchType: JSONPatch, jsonPatch: {expression: "[JSONPatch{op: 'add', path: '/binaryData', value: {'b': b'a'}}]"}}]}
  shown: binaryData
  answer: [201, {b: YQ==}]
- policy: {mutations: [{patchType: JSONPatch, jsonPatch: {expression: "[JSONPatch{op: 'replace', path: '/metadata/namespace', value: 'other'}]"}}]}
  answer: [400, BadRequest, the namespace of the provided object does not match the namespace sent on the request]
- policy: {mutations: [{patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{nope: 1}"}}]}
  answer: [403, Invalid, "policy 'NAME' with binding 'NAME' denied request: error applying patch: failed to convert patch object to typed object: .nope: field not declared in schema"]
- policy: {mutations: [{patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{data: {'a': 1}}"}}]}
  answer: [403, Invalid, "policy 'NAME' with binding 'NAME' denied request: error applying patch: failed to convert patch object to typed object: .data.a: expected string, got &value.valueUnstructured{Value:1}"]
- policy: {mutations: [{patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{metadata: Object.spec{}}"}}]}
  answer: [403, Invalid, "policy 'NAME' with binding 'NAME' denied request: type mismatch: unexpected type name \"Object.spec\", expected \"Object.metadata\", which matches field name path from root Object type"]
- policy: {mutations: [{patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{?data: object.?nope}"}}]}
  shown: data
  answer: [201, {colour: red}]
- policy: {mutations: [{patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{spec: Object.spec{containers: [Object.spec.containers{name: 'side', image: 'busybox'}]}}"}}]}
  request: pod
  shown: spec containers imagePullPolicy
  answer: [201, [IfNotPresent, Always]]
- policy: {mutations: [{patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{spec: Object.spec{containers: object.spec.containers.map(c, Object.spec.containers{name: c.name, resources: Object.spec.containers.resources{limits: {'cpu': '0.5'}}})}}"}}]}
  request: pod
  shown: spec containers resources
  answer: [201, [{limits: {cpu: 500m}, requests: {cpu: 500m}}]]
- policy: {mutations: [{patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{spec: Object.spec{containers: [Object.spec.containers{name: 'web', args: ['b']}]}}"}}]}
  request: pod
  answer: [403, Invalid, "policy 'NAME' with binding 'NAME' denied request: error applying patch: invalid ApplyConfiguration: may not mutate atomic arrays, maps or structs: .spec.containers[0].args"]
- policy: {mutations: [{patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{spec: Object.spec{nodeSelector: {'a': 'b'}}}"}}]}
  request: pod
  answer: [403, Invalid, "policy 'NAME' with binding 'NAME' denied request: error applying patch: invalid ApplyConfiguration: may not mutate atomic arrays, maps or structs: .spec.nodeSelector"]
- policy: {mutations: [{patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{spec: Object.spec{containers: [Object.spec.containers{image: 'a'}]}}"}}]}
  request: pod
  answer: [422, Invalid, "Pod \"NAME\" is invalid: spec.containers[1].name: Required value"]
- policy: {mutations: [{patchType: JSONPatch, jsonPatch: {expression: "[JSONPatch{op: 'add', path: '/spec/containers/-', value: Object.spec.containers{name: 'side', image: 'a'}}]"}}]}
  request: pod
  shown: spec containers name
  answer: [201, [web, side]]
- policy: {mutations: [{patchType: JSONPatch, jsonPatch: {expression: "[JSONPatch{op: 'replace', path: '/spec/replicas', value: 4}]"}}]}
  request: scale
  shown: spec
  answer: [200, {replicas: 4}]
- policy: {mutations: [{patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{spec: Object.spec{most: 4}}"}}, {patchType: JSONPatch, jsonPatch: {expression: "[JSONPatch{op: 'add', path: '/spec/nope', value: 1}]"}}, {patchType: JSONPatch, jsonPatch: {expression: "[JSONPatch{op: 'remove', path: '/spec/unit'}]"}}]}
  request: custom
  shown: spec
  answer: [201, {most: 4, unit: pods}]
- policy: {mutations: [{patchType: ApplyConfiguration, applyConfiguration: {expression: "{}"}}, {patchType: JSONPatch, jsonPatch: {expression: "[1]"}}, {patchType: JSONPatch, jsonPatch: {expression: "[]"}}, {patchType: JSONPatch, jsonPatch: {expression: "[JSONPatch{op: 1}]"}}, {patchType: ApplyConfiguration, applyConfiguration: {expression: "Other{}"}}], variables: [{name: a, expression: "Object{}"}]}
  answer: ["spec.variables[0].expression: Invalid value: \"Object{}\": compilation failed: ERROR: <input>:1:7: undeclared reference to 'Object' (in container '')\n | Object{}\n | ......^", "spec.mutations[0].applyConfiguration.expression: Invalid value: \"{}\": must evaluate to Object but got map(dyn, dyn)", "spec.mutations[1].jsonPatch.expression: Invalid value: \"[1]\": must evaluate to list(JSONPatch) but got list(int)", "spec.mutations[2].jsonPatch.expression: Invalid value: \"[]\": must evaluate to list(JSONPatch) but got list(dyn)", "spec.mutations[3].jsonPatch.expression: Invalid value: \"[JSONPatch{op: 1}]\": compilation failed: ERROR: <input>:1:14: expected type of field 'op' is 'string' but provided type is 'int'\n | [JSONPatch{op: 1}]\n | .............^", "spec.mutations[4].applyConfiguration.expression: Invalid value: \"Other{}\": compilation failed: ERROR: <input>:1:6: undeclared reference to 'Other' (in container '')\n | Other{}\n | .....^"]
- policy: {mutations: [{}, {patchType: x}, {patchType: JSONPatch, applyConfiguration: {}}, {patchType: ApplyConfiguration, applyConfiguration: {}}], reinvocationPolicy: "", matchConstraints: {resourceRules: [{apiGroups: ["*"], apiVersions: ["*"], resources: ["*"], operations: [DELETE]}]}}
  binding: {matchResources: {resourceRules: [{apiGroups: ["*"], apiVersions: ["*"], resources: ["*"], operations: [DELETE]}]}}
  answer: ["spec.matchConstraints.resourceRules.operations: Unsupported value: \"DELETE\": supported values: \"*\", \"CONNECT\", \"CREATE\", \"UPDATE\"", "spec.mutations[0].patchType: Required value", "spec.mutations[1].patchType: Unsupported value: \"x\": supported values: \"ApplyConfiguration\", \"JSONPatch\"", "spec.mutations[2].jsonPatch: Required value: must be specified when patchType is JSONPatch", "spec.mutations[2].applyConfiguration: Invalid value: \"{applyConfiguration}\": must not be specified when patchType is JSONPatch", "spec.mutations[3].applyConfiguration.expression: Required value", "spec.reinvocationPolicy: Required value", "spec.matchResources.resourceRules.operations: Unsupported value: \"DELETE\": supported values: \"*\", \"CONNECT\", \"CREATE\", \"UPDATE\""]
- policy: {reinvocationPolicy: x}
  answer: ["spec.mutations: Required value: mutations must contain at least one item", "spec.reinvocationPolicy: Unsupported value: \"x\": supported values: \"IfNeeded\", \"Never\""]
