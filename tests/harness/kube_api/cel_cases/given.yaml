# What the cases of the other files refer to.

sample:  # the fields of `self` in estimates.yaml
  word: {type: string, maxLength: 25}
  text: {type: string}
  choice: {type: string, enum: [a, some longer choice of words]}
  count: {type: integer}
  flag: {type: boolean}
  raw: {type: string, format: byte, maxLength: 100}
  moment: {type: string, format: date-time}
  port: {x-kubernetes-int-or-string: true}
  names: {type: array, maxItems: 5, items: {type: string, maxLength: 10}}
  numbers: {type: array, items: {type: integer}}
  labels: {type: object, maxProperties: 4, additionalProperties: {type: string, maxLength: 10}}
  open: {type: object, additionalProperties: {type: boolean}}
  parts: {type: array, items: {type: object, required: [id], properties: {id: {type: string, maxLength: 8}}}}

objects:  # there before the policies
- - /apis/apiextensions.k8s.io/v1/customresourcedefinitions
  - apiVersion: apiextensions.k8s.io/v1
    kind: CustomResourceDefinition
    metadata: {name: limits.cel.example}
    spec:
      group: cel.example
      scope: Cluster
      names: {plural: limits, kind: Limit}
      versions:
      - name: v1
        served: true
        storage: true
        schema: &limit {openAPIV3Schema: {type: object, properties: {spec: {type: object, properties: {most: {type: integer}, unit: {type: string, default: pods}}}}}}
      - {name: v2, served: true, storage: false, schema: *limit}
- - /apis/rbac.authorization.k8s.io/v1/clusterroles
  - apiVersion: rbac.authorization.k8s.io/v1
    kind: ClusterRole
    metadata: {name: author}
    rules: [{apiGroups: [admissionregistration.k8s.io], resources: ["*"], verbs: [create]}, {apiGroups: [""], resources: [configmaps], verbs: [get]}]
- - /apis/rbac.authorization.k8s.io/v1/clusterrolebindings
  - apiVersion: rbac.authorization.k8s.io/v1
    kind: ClusterRoleBinding
    metadata: {name: author}
    roleRef: {kind: ClusterRole, name: author}
    subjects: [{kind: User, name: author}, {kind: ServiceAccount, namespace: default, name: author}]
- [/api/v1/namespaces/default/serviceaccounts, {apiVersion: v1, kind: ServiceAccount, metadata: {name: default}}]
- [/api/v1/namespaces/default/configmaps, {apiVersion: v1, kind: ConfigMap, metadata: {name: red, labels: {is: colour}}, data: {colour: red}}]
- [/api/v1/namespaces/default/configmaps, {apiVersion: v1, kind: ConfigMap, metadata: {name: blue, labels: {is: colour}}, data: {colour: blue}}]
- [/apis/cel.example/v1/limits, {apiVersion: cel.example/v1, kind: Limit, metadata: {name: few}, spec: {most: 2}}]

requests:  # with a method, the object is there before the policy
  config map: &map
    path: /api/v1/namespaces/default/configmaps
    object: {apiVersion: v1, kind: ConfigMap, metadata: {labels: {app: web}}, data: {colour: red}}
  update: {<<: *map, method: PATCH, patch: {data: {colour: blue}}}
  delete: {<<: *map, method: DELETE}
  namespace: {path: /api/v1/namespaces, object: {apiVersion: v1, kind: Namespace}}
  custom: {path: /apis/cel.example/v1/limits, object: {apiVersion: cel.example/v1, kind: Limit, spec: {most: 1, unit: cats}}}
  pod:
    path: /api/v1/namespaces/default/pods
    object: {apiVersion: v1, kind: Pod, spec: &pod {containers: [{name: web, image: "nginx:1", args: [a]}]}}
  deployment: &deployment
    path: /apis/apps/v1/namespaces/default/deployments
    object:
      apiVersion: apps/v1
      kind: Deployment
      spec: {replicas: 3, selector: {matchLabels: {app: web}}, template: {metadata: {labels: {app: web}}, spec: *pod}}
  scale: {<<: *deployment, method: PATCH, subresource: /scale, patch: {spec: {replicas: 9}}}
  autoscaler:
    path: /apis/autoscaling/v1/namespaces/default/horizontalpodautoscalers
    object:
      apiVersion: autoscaling/v1
      kind: HorizontalPodAutoscaler
      spec: {maxReplicas: 3, targetCPUUtilizationPercentage: 40, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}}
  policy binding:
    path: /apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings
    object: {apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicyBinding, spec: {policyName: a, validationActions: [Deny]}}
