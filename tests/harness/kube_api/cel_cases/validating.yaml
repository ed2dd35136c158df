- policy: {validations: [{expression: "true"}]}
  answer: [201]
- policy: {validations: [{expression: "true"}, {expression: " false "}, {expression: 1 == 2}]}
  shown: details
  answer: [422, Invalid, "configmaps \"NAME\" is forbidden: ValidatingAdmissionPolicy 'NAME' with binding 'NAME' denied request: failed expression: false", {causes: [{message: "ValidatingAdmissionPolicy 'NAME' with binding 'NAME' denied request: failed expression: false"}], kind: configmaps, name: NAME}]
- policy: {validations: [{expression: "false", message: "no", reason: Forbidden}]}
  answer: [403, Forbidden, "configmaps \"NAME\" is forbidden: ValidatingAdmissionPolicy 'NAME' with binding 'NAME' denied request: no"]
- policy: {validations: [{expression: "false", messageExpression: string(object.nope), message: plain, reason: RequestEntityTooLarge}]}
  answer: [413, RequestEntityTooLarge, "configmaps \"NAME\" is forbidden: ValidatingAdmissionPolicy 'NAME' with binding 'NAME' denied request: plain"]
- policy: {validations: [{expression: "false"}, {expression: object.nope == 1}]}
  binding: {validationActions: [Warn]}
  answer: [201, "Validation failed for ValidatingAdmissionPolicy 'NAME' with binding 'NAME': failed expression: false", "Validation failed for ValidatingAdmissionPolicy 'NAME' with binding 'NAME': expression 'object.nope == 1' resulted in error: no such key: nope"]
- policy: {validations: [{expression: "false"}]}
  binding: {validationActions: [Audit]}
  answer: [201]
- policy: {validations: [{expression: object.nope == 1}]}
  answer: [422, Invalid, "configmaps \"NAME\" is forbidden: ValidatingAdmissionPolicy 'NAME' with binding 'NAME' denied request: expression 'object.nope == 1' resulted in error: no such key: nope"]
- policy: {validations: [{expression: object.nope == 1}], failurePolicy: Ignore}
  answer: [201]
- policy: {validations: [{expression: "false"}], failurePolicy: Ignore}
  answer: [422, Invalid, "configmaps \"NAME\" is forbidden: ValidatingAdmissionPolicy 'NAME' with binding 'NAME' denied request: failed expression: false"]
- policy: {validations: [{expression: "false"}]}
  binding: {policyName: absent}
  answer: [201]
- policy: {validations: [{expression: "false"}], matchConditions: [{name: c0, expression: object.nope == 1}, {name: c1, expression: "false"}]}
  answer: [201]
- policy: {validations: [{expression: "true"}], matchConditions: [{name: c0, expression: object.a == 1}, {name: c1, expression: object.b == 1}]}
  answer: [422, Invalid, "configmaps \"NAME\" is forbidden: ValidatingAdmissionPolicy 'NAME' with binding 'NAME' denied request: [expression 'object.a == 1' resulted in error: no such key: a, expression 'object.b == 1' resulted in error: no such key: b]"]
- policy: {validations: [{expression: "false"}], matchConditions: [{name: c0, expression: object.a == 1}], failurePolicy: Ignore}
  answer: [201]
- policy: {validations: [{expression: "false"}], matchConditions: [{name: c0, expression: namespaceObject == null}]}
  answer: [422, Invalid, "configmaps \"NAME\" is forbidden: ValidatingAdmissionPolicy 'NAME' with binding 'NAME' denied request: failed expression: false"]
- policy: {validations: [{expression: "true"}], matchConditions: [{name: c0, expression: variables.a}], variables: [{name: a, expression: "true"}]}
  answer: ["spec.matchConditions[0].expression: Invalid value: \"variables.a\": compilation failed: ERROR: <input>:1:1: undeclared reference to 'variables' (in container '')\n | variables.a\n | ^"]
- policy: {validations: [{expression: "false", messageExpression: "'%s'.format([[variables.b]])"}], variables: [{name: a, expression: "1"}, {name: b, expression: variables.a + 1}, {name: unused, expression: 1 / 0}]}
  answer: [422, Invalid, "configmaps \"NAME\" is forbidden: ValidatingAdmissionPolicy 'NAME' with binding 'NAME' denied request: [2]"]
- policy: {validations: [{expression: variables.a}], variables: [{name: a, expression: variables.b}, {name: b, expression: "1"}, {name: if, expression: " "}]}
  answer: ["spec.variables[0].expression: Invalid value: \"variables.b\": compilation failed: ERROR: <input>:1:10: undefined field 'b'\n | variables.b\n | .........^", "spec.variables[2].name: Invalid value: \"if\": must be a valid CEL identifier", "spec.variables[2].expression: Required value: expression is not specified", "spec.validations[0].expression: Invalid value: \"variables.a\": must evaluate to bool but got dyn"]
- policy: {validations: [{expression: variables.a}]}
  answer: ["spec.validations[0].expression: Invalid value: \"variables.a\": compilation failed: ERROR: <input>:1:1: undeclared reference to 'variables' (in container '')\n | variables.a\n | ^"]
- policy: {validations: [{expression: "true"}], variables: [{name: a, expression: "1"}, {name: a, expression: "2"}]}
  answer: [201]
- policy: {validations: [{expression: "true"}], auditAnnotations: [{key: a, valueExpression: string(object.nope)}]}
  binding: {validationActions: [Warn]}
  answer: [422, Invalid, "configmaps \"NAME\" is forbidden: ValidatingAdmissionPolicy 'NAME' with binding 'NAME' denied request: expression 'string(object.nope)' resulted in error: no such key: nope"]
- policy: {validations: [{expression: object.a}, {expression: "true", messageExpression: authorizer.path("/"), message: " ", reason: Unauthorized}, {expression: "", message: "a\nb", messageExpression: " "}], auditAnnotations: [{key: a, valueExpression: "1"}, {key: a, valueExpression: ""}]}
  binding: {validationActions: [Deny, Warn, Deny, x], paramRef: {name: a/b, selector: {}, parameterNotFoundAction: x}}
  answer: ["spec.validations[0].expression: Invalid value: \"object.a\": must evaluate to bool but got dyn", "spec.validations[1].messageExpression: Invalid value: \"authorizer.path(\\\"/\\\")\": compilation failed: ERROR: <input>:1:1: undeclared reference to 'authorizer' (in container '')\n | authorizer.path(\"/\")\n | ^", "spec.validations[1].message: Invalid value: \" \": must be non-empty if specified", "spec.validations[1].reason: Unsupported value: \"Unauthorized\": supported values: \"Forbidden\", \"Invalid\", \"RequestEntityTooLarge\"", "spec.validations[2].expression: Required value: expression is not specified", "spec.validations[2].messageExpression: Invalid value: \" \": must be non-empty if specified", "spec.validations[2].message: Invalid value: \"a\\nb\": must not contain line breaks", "spec.auditAnnotations[0].valueExpression: Invalid value: \"1\": must evaluate to one of [string null_type] but got int", "spec.auditAnnotations[1].valueExpression: Required value: valueExpression is not specified", "spec.auditAnnotations[1].key: Duplicate value: \"a\"", "spec.paramRef.name: Invalid value: \"a/b\": may not contain '/'", "spec.paramRef.name: Forbidden: name and selector are mutually exclusive", "spec.paramRef.selector: Forbidden: name and selector are mutually exclusive", "spec.paramRef.parameterNotFoundAction: Unsupported value: \"x\": supported values: \"Deny\", \"Allow\"", "spec.validationActions[2]: Duplicate value: \"Deny\"", "spec.validationActions[3]: Unsupported value: \"x\": supported values: \"Audit\", \"Deny\", \"Warn\"", "spec.validationActions: Invalid value: [\"Deny\",\"Warn\",\"Deny\",\"x\"]: must not contain both Deny and Warn (repeating the same validation failure information in the API response and headers serves no purpose)"]
- policy: {paramKind: {apiVersion: A/, kind: a b}, matchConstraints: {}}
  binding: {validationActions: [], paramRef: {}}
  answer: ["spec.paramKind.apiVersion: Invalid value: \"A\": a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must start and end with an alphanumeric character (e.g. 'example.com', regex used for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')", "spec.paramKind.apiVersion: Invalid value: \"A/\": version must be specified", "spec.paramKind.kind: Invalid value: \"a b\": may have mixed case, but should otherwise match: a DNS-1035 label must consist of lower case alphanumeric characters or '-', start with an alphabetic character, and end with an alphanumeric character (e.g. 'my-name',  or 'abc-123', regex used for validation is '[a-z]([-a-z0-9]*[a-z0-9])?')", "spec.matchConstraints.resourceRules: Required value", "spec.validations: Required value: validations or auditAnnotations must contain at least one item", "spec.auditAnnotations: Required value: validations or auditAnnotations must contain at least one item", "spec.paramRef: Required value: one of name or selector must be specified", "spec.paramRef.parameterNotFoundAction: Required value", "spec.validationActions: Required value: at least one validation action is required"]
- policy: {validations: [{expression: "!authorizer.serviceAccount('default', 'author').group('').resource('configmaps').namespace('a').check('get').allowed()"}, {expression: "!authorizer.serviceAccount('default', 'author').group('').resource('configmaps').namespace('a').check('list').allowed()"}, {expression: "!authorizer.serviceAccount('default', 'author').group('').resource('configmaps').namespace('a').labelSelector('a=b').check('get').reason().contains('RBAC')"}]}
  binding: {validationActions: [Warn]}
  answer: [201, "Validation failed for ValidatingAdmissionPolicy 'NAME' with binding 'NAME': failed expression: !authorizer.serviceAccount('default', 'author').group('').resource('configmaps').namespace('a').check('get').allowed()", "Validation failed for ValidatingAdmissionPolicy 'NAME' with binding 'NAME': failed expression: !authorizer.serviceAccount('default', 'author').group('').resource('configmaps').namespace('a').labelSelector('a=b').check('get').reason().contains('RBAC')"]
- policy: {validations: [{expression: authorizer.path("/").check("").allowed()}, {expression: authorizer.path("/").check("").allowed()}, {expression: authorizer.path("/").check("").allowed()}, {expression: authorizer.path("/").check("").allowed()}, {expression: authorizer.path("/").check("").allowed()}, {expression: authorizer.path("/").check("").allowed()}, {expression: authorizer.path("/").check("").allowed()}, {expression: authorizer.path("/").check("").allowed()}, {expression: authorizer.path("/").check("").allowed()}, {expression: authorizer.path("/").check("").allowed()}, {expression: authorizer.path("/").check("").allowed()}, {expression: authorizer.path("/").check("").allowed()}, {expression: authorizer.path("/").check("").allowed()}, {expression: authorizer.path("/").check("").allowed()}, {expression: authorizer.path("/").check("").allowed()}, {expression: authorizer.path("/").check("").allowed()}, {expression: authorizer.path("/").check("").allowed()}, {expression: authorizer.path("/").check("").allowed()}, {expression: authorizer.path("/").check("").allowed()}, {expression: authorizer.path("/").check("").allowed()}, {expression: authorizer.path("/").check("").allowed()}, {expression: authorizer.path("/").check("").allowed()}, {expression: authorizer.path("/").check("").allowed()}, {expression: authorizer.path("/").check("").allowed()}, {expression: authorizer.path("/").check("").allowed()}, {expression: authorizer.path("/").check("").allowed()}, {expression: authorizer.path("/").check("").allowed()}, {expression: authorizer.path("/").check("").allowed()}, {expression: authorizer.path("/").check("").allowed()}]}
  answer: [422, Invalid, "configmaps \"NAME\" is forbidden: ValidatingAdmissionPolicy 'NAME' with binding 'NAME' denied request: validation failed due to running out of cost budget, no further validation rules will be run"]
- policy: {validations: [{expression: "false", messageExpression: "'%s'.format([[params.kind, params.data]])"}], paramKind: {apiVersion: v1, kind: ConfigMap}}
  binding: {paramRef: {name: blue, parameterNotFoundAction: Deny}}
  answer: [422, Invalid, "configmaps \"NAME\" is forbidden: ValidatingAdmissionPolicy 'NAME' with binding 'NAME' denied request: [\"ConfigMap\", {\"colour\":\"blue\"}]"]
- policy: {validations: [{expression: object.data == params.data}], paramKind: {apiVersion: v1, kind: ConfigMap}}
  binding: {paramRef: {selector: {matchLabels: {is: colour}}, parameterNotFoundAction: Deny}}
  answer: [422, Invalid, "configmaps \"NAME\" is forbidden: ValidatingAdmissionPolicy 'NAME' with binding 'NAME' denied request: failed expression: object.data == params.data"]
- policy: {validations: [{expression: "false", messageExpression: "'%s'.format([[params]])"}], paramKind: {apiVersion: v1, kind: ConfigMap}}
  answer: [422, Invalid, "configmaps \"NAME\" is forbidden: ValidatingAdmissionPolicy 'NAME' with binding 'NAME' denied request: [null]"]
- policy: {validations: [{expression: "false"}], paramKind: {apiVersion: v1, kind: ConfigMap}}
  binding: {paramRef: {name: none, parameterNotFoundAction: Deny}, validationActions: [Warn]}
  answer: [422, Invalid, "configmaps \"NAME\" is forbidden: ValidatingAdmissionPolicy 'NAME' with binding 'NAME' denied request: failed to configure binding: no params found for policy binding with `Deny` parameterNotFoundAction"]
- policy: {validations: [{expression: "false"}], paramKind: {apiVersion: v1, kind: ConfigMap}}
  binding: {paramRef: {name: none, parameterNotFoundAction: Allow}}
  answer: [201]
- policy: {validations: [{expression: "false"}], paramKind: {apiVersion: v1, kind: ConfigMap}, failurePolicy: Ignore}
  binding: {paramRef: {name: red, namespace: other, parameterNotFoundAction: Deny}}
  answer: [201]
- policy: {validations: [{expression: "false"}], paramKind: {apiVersion: v1, kind: ConfigMap}}
  binding: {paramRef: {name: red, parameterNotFoundAction: Deny}}
  request: custom
  answer: [422, Invalid, "limits.cel.example \"NAME\" is forbidden: ValidatingAdmissionPolicy 'NAME' with binding 'NAME' denied request: failed to configure binding: cannot use namespaced paramRef in policy binding that matches cluster-scoped resources"]
- policy: {validations: [{expression: "false"}], paramKind: {apiVersion: v1, kind: ConfigMap}}
  binding: {paramRef: {name: red, parameterNotFoundAction: Deny}}
  request: namespace
  answer: [422, Invalid, "namespaces \"NAME\" is forbidden: ValidatingAdmissionPolicy 'NAME' with binding 'NAME' denied request: failed to configure binding: no params found for policy binding with `Deny` parameterNotFoundAction"]
- policy: {validations: [{expression: "false"}], paramKind: {apiVersion: v1, kind: Nope}}
  binding: {paramRef: {name: a, parameterNotFoundAction: Deny}}
  answer: [422, Invalid, "configmaps \"NAME\" is forbidden: ValidatingAdmissionPolicy 'NAME' denied request: failed to configure policy: failed to find resource referenced by paramKind: '/v1, Kind=Nope'"]
- policy: {validations: [{expression: "false", messageExpression: "'%s'.format([[params.apiVersion, params.spec]])"}], paramKind: {apiVersion: cel.example/v2, kind: Limit}}
  binding: {paramRef: {name: few, parameterNotFoundAction: Deny}}
  answer: [422, Invalid, "configmaps \"NAME\" is forbidden: ValidatingAdmissionPolicy 'NAME' with binding 'NAME' denied request: [\"cel.example/v2\", {\"most\":2, \"unit\":\"pods\"}]"]
- policy: {validations: [{expression: "false"}], paramKind: {apiVersion: cel.example/v2, kind: Limit}}
  binding: {paramRef: {name: few, namespace: a, parameterNotFoundAction: Deny}}
  answer: [422, Invalid, "configmaps \"NAME\" is forbidden: ValidatingAdmissionPolicy 'NAME' with binding 'NAME' denied request: failed to configure binding: paramRef.namespace must not be provided for a cluster-scoped `paramKind`"]
- policy: {validations: [{expression: "false"}]}
  binding: {paramRef: {name: none, parameterNotFoundAction: Deny}}
  answer: [422, Invalid, "configmaps \"NAME\" is forbidden: ValidatingAdmissionPolicy 'NAME' with binding 'NAME' denied request: failed expression: false"]
- policy: {validations: [{expression: "false"}], paramKind: {apiVersion: v1, kind: Secret}}
  binding: {paramRef: {name: a, parameterNotFoundAction: Deny}}
  by: author
  answer: ["spec.paramKind: Forbidden: user &{author  [system:authenticated] map[]} must have \"get\" permission on all objects of the referenced paramKind (kind=Secret, apiVersion=v1)", "spec.paramRef: Forbidden: unable to get policy NAME to determine minimum required permissions and user &{author  [system:authenticated] map[]} does not have \"get\" permission for all groups, versions and resources"]
- policy: {validations: [{expression: "false"}], paramKind: {apiVersion: v1, kind: ConfigMap}}
  binding: {paramRef: {selector: {}, parameterNotFoundAction: Deny}}
  by: author
  answer: ["spec.paramRef: Forbidden: user &{author  [system:authenticated] map[]} does not have \"list\" permission on the object referenced by paramRef"]
- policy: {validations: [{expression: "false"}], paramKind: {apiVersion: v1, kind: ConfigMap}}
  binding: {paramRef: {name: red, parameterNotFoundAction: Deny}}
  by: author
  answer: [422, Invalid, "configmaps \"NAME\" is forbidden: ValidatingAdmissionPolicy 'NAME' with binding 'NAME' denied request: failed expression: false"]
- policy: {validations: [{expression: "false"}]}
  rows: true
  answer: [{ParamKind: <unset>, Validations: 1}, {ParamRef: <unset>, PolicyName: NAME}]
- policy: {validations: [{expression: "false"}], paramKind: {apiVersion: v1, kind: ConfigMap}}
  binding: {paramRef: {name: a, parameterNotFoundAction: Deny}}
  rows: true
  answer: [{ParamKind: v1/ConfigMap, Validations: 1}, {ParamRef: "*/a", PolicyName: NAME}]
- policy: {validations: [{expression: "false"}], paramKind: {apiVersion: cel.example/v2, kind: Limit}}
  binding: {paramRef: {name: a, namespace: b, parameterNotFoundAction: Deny}}
  rows: true
  answer: [{ParamKind: cel.example/v2/Limit, Validations: 1}, {ParamRef: b/a, PolicyName: NAME}]
- policy: {validations: [{expression: "false"}]}
  binding: {paramRef: {selector: {matchLabels: {is: colour}, matchExpressions: [{key: a, operator: In, values: [b, c]}]}, parameterNotFoundAction: Deny}}
  rows: true
  answer: [{ParamKind: <unset>, Validations: 1}, {ParamRef: "&LabelSelector{MatchLabels:map[string]string{is: colour,},MatchExpressions:[]LabelSelectorRequirement{LabelSelectorRequirement{Key:a,Operator:In,Values:[b c],},},}", PolicyName: NAME}]
- policy: {validations: [{expression: "false"}]}
  binding: {matchResources: {objectSelector: {matchLabels: {app: db}}}}
  answer: [201]
- policy: {validations: [{expression: "false"}]}
  binding: {matchResources: {objectSelector: {matchLabels: {app: web}}}}
  answer: [422, Invalid, "configmaps \"NAME\" is forbidden: ValidatingAdmissionPolicy 'NAME' with binding 'NAME' denied request: failed expression: false"]
- policy: {validations: [{expression: "false"}]}
  binding: {matchResources: {namespaceSelector: {matchLabels: {a: b}}}}
  answer: [201]
- policy: {validations: [{expression: "false"}]}
  binding: {matchResources: {namespaceSelector: {matchLabels: {a: b}}}}
  request: custom
  answer: [422, Invalid, "limits.cel.example \"NAME\" is forbidden: ValidatingAdmissionPolicy 'NAME' with binding 'NAME' denied request: failed expression: false"]
- policy: {validations: [{expression: "false"}]}
  binding: {matchResources: {excludeResourceRules: [{apiGroups: ["*"], apiVersions: ["*"], resources: [configmaps], operations: ["*"]}]}}
  answer: [201]
- policy: {validations: [{expression: "false"}]}
  binding: {matchResources: {resourceRules: [{apiGroups: ["*"], apiVersions: ["*"], resources: ["*"], operations: [UPDATE]}]}}
  answer: [201]
- policy: {validations: [{expression: "false"}]}
  binding: {matchResources: {resourceRules: [{apiGroups: ["*"], apiVersions: ["*"], resources: ["*"], operations: ["*"], scope: Cluster}]}}
  answer: [201]
- policy: {validations: [{expression: "false", messageExpression: "'%s'.format([[request.operation, oldObject.data, object.data, request.options]])"}]}
  request: update
  answer: [422, Invalid, "configmaps \"NAME\" is forbidden: ValidatingAdmissionPolicy 'NAME' with binding 'NAME' denied request: [\"UPDATE\", {\"colour\":\"red\"}, {\"colour\":\"blue\"}, {\"apiVersion\":\"meta.k8s.io/v1\", \"dryRun\":[\"All\"], \"kind\":\"UpdateOptions\"}]"]
- policy: {validations: [{expression: "false", messageExpression: "'%s'.format([[request.operation, oldObject.data, object, request.options]])"}]}
  request: delete
  answer: [422, Invalid, "configmaps \"NAME\" is forbidden: ValidatingAdmissionPolicy 'NAME' with binding 'NAME' denied request: [\"DELETE\", {\"colour\":\"red\"}, null, {\"apiVersion\":\"meta.k8s.io/v1\", \"dryRun\":[\"All\"], \"kind\":\"DeleteOptions\"}]"]
- policy: {validations: [{expression: "false", messageExpression: "'%s'.format([[dyn(request.kind), dyn(request.resource), request.subResource, object.spec, oldObject.spec]])"}]}
  request: scale
  shown: details
  answer: [422, Invalid, "deployments.apps \"NAME\" is forbidden: ValidatingAdmissionPolicy 'NAME' with binding 'NAME' denied request: [{\"group\":\"autoscaling\", \"kind\":\"Scale\", \"version\":\"v1\"}, {\"group\":\"apps\", \"resource\":\"deployments\", \"version\":\"v1\"}, \"scale\", {\"replicas\":9}, {\"replicas\":3}]", {causes: [{message: "ValidatingAdmissionPolicy 'NAME' with binding 'NAME' denied request: [{\"group\":\"autoscaling\", \"kind\":\"Scale\", \"version\":\"v1\"}, {\"group\":\"apps\", \"resource\":\"deployments\", \"version\":\"v1\"}, \"scale\", {\"replicas\":9}, {\"replicas\":3}]"}], group: apps, kind: deployments, name: NAME}]
- policy: {validations: [{expression: "false", messageExpression: "'%s'.format([[request.?namespace.orValue('none'), namespaceObject == null]])"}]}
  request: namespace
  answer: [422, Invalid, "namespaces \"NAME\" is forbidden: ValidatingAdmissionPolicy 'NAME' with binding 'NAME' denied request: [\"NAME\", true]"]
- policy: {validations: [{expression: "false", messageExpression: "'%s'.format([[object.spec, object.status, object.metadata.generation, has(object.metadata.uid)]])"}]}
  request: deployment
  answer: [422, Invalid, "deployments.apps \"NAME\" is forbidden: ValidatingAdmissionPolicy 'NAME' with binding 'NAME' denied request: [{\"progressDeadlineSeconds\":600, \"replicas\":3, \"revisionHistoryLimit\":10, \"selector\":{\"matchLabels\":{\"app\":\"web\"}}, \"strategy\":{\"rollingUpdate\":{\"maxSurge\":\"25%\", \"maxUnavailable\":\"25%\"}, \"type\":\"RollingUpdate\"}, \"template\":{\"metadata\":{\"labels\":{\"app\":\"web\"}}, \"spec\":{\"containers\":[{\"args\":[\"a\"], \"image\":\"nginx:1\", \"imagePullPolicy\":\"IfNotPresent\", \"name\":\"web\", \"resources\":{}, \"terminationMessagePath\":\"/dev/termination-log\", \"terminationMessagePolicy\":\"File\"}], \"dnsPolicy\":\"ClusterFirst\", \"restartPolicy\":\"Always\", \"schedulerName\":\"default-scheduler\", \"securityContext\":{}, \"terminationGracePeriodSeconds\":30}}}, {}, 1, true]"]
- policy: {validations: [{expression: "false"}]}
  request: policy binding
  answer: [409, AlreadyExists, validatingadmissionpolicybindings.admissionregistration.k8s.io "NAME" already exists]
- policy: {validations: [{expression: "false", messageExpression: "'%s'.format([[object.apiVersion, object.spec.metrics, dyn(request.kind), dyn(request.requestKind)]])"}], matchConstraints: {resourceRules: [{apiGroups: [autoscaling], apiVersions: [v2], resources: ["*"], operations: ["*"]}]}}
  binding: {matchResources: {resourceRules: [{apiGroups: ["*"], apiVersions: ["*"], resources: ["*"], operations: ["*"], resourceNames: [NAME]}]}}
  request: autoscaler
  answer: [422, Invalid, "horizontalpodautoscalers.autoscaling \"NAME\" is forbidden: ValidatingAdmissionPolicy 'NAME' with binding 'NAME' denied request: [\"autoscaling/v2\", [{\"resource\":{\"name\":\"cpu\", \"target\":{\"averageUtilization\":40, \"type\":\"Utilization\"}}, \"type\":\"Resource\"}], {\"group\":\"autoscaling\", \"kind\":\"HorizontalPodAutoscaler\", \"version\":\"v2\"}, {\"group\":\"autoscaling\", \"kind\":\"HorizontalPodAutoscaler\", \"version\":\"v1\"}]"]
- policy: {validations: [{expression: "false"}], matchConstraints: {matchPolicy: Exact, resourceRules: [{apiGroups: [autoscaling], apiVersions: [v2], resources: ["*"], operations: ["*"]}]}}
  binding: {matchResources: {resourceRules: [{apiGroups: ["*"], apiVersions: ["*"], resources: ["*"], operations: ["*"], resourceNames: [NAME]}]}}
  request: autoscaler
  answer: [201]
- policy: {validations: [{expression: "false", messageExpression: "'%s'.format([[object.apiVersion]])"}], matchConstraints: {resourceRules: [{apiGroups: [cel.example], apiVersions: [v2], resources: ["*"], operations: ["*"]}]}}
  binding: {matchResources: {resourceRules: [{apiGroups: ["*"], apiVersions: ["*"], resources: ["*"], operations: ["*"], resourceNames: [NAME]}]}}
  request: custom
  answer: [422, Invalid, "limits.cel.example \"NAME\" is forbidden: ValidatingAdmissionPolicy 'NAME' with binding 'NAME' denied request: [\"cel.example/v2\"]"]
