# What all trials share. The recorder fills in the variables. No image has Python, so two pods borrow their server's.
apiVersion: v1
kind: List
items:
- {apiVersion: v1, kind: Namespace, metadata: {name: platform}}
- {apiVersion: v1, kind: Namespace, metadata: {name: shop}}
- {apiVersion: v1, kind: Namespace, metadata: {name: data}}
- {apiVersion: v1, kind: Namespace, metadata: {name: batch}}
- {apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: important}, value: 1000}
- {apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: spare}, value: -10}
- apiVersion: storage.k8s.io/v1
  kind: StorageClass
  metadata: {name: disks}
  provisioner: kubernetes.io/no-provisioner
  volumeBindingMode: WaitForFirstConsumer
- apiVersion: apiextensions.k8s.io/v1
  kind: CustomResourceDefinition
  metadata: {name: caches.example.com}
  spec:
    group: example.com
    scope: Namespaced
    names: {kind: Cache, plural: caches}
    versions:
    - name: v1
      served: true
      storage: true
      schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
- apiVersion: v1
  kind: ConfigMap
  metadata: {name: programs, namespace: platform}
  binaryData: {injector.py: $injector, cache_operator.py: $operator}
- apiVersion: v1
  kind: Secret
  metadata: {name: injector, namespace: platform}
  type: kubernetes.io/tls
  data: {tls.crt: $certificate, tls.key: $key}
- apiVersion: v1
  kind: Service
  metadata: {name: injector, namespace: platform}
  spec: {selector: {app: injector}, ports: [{port: 443, targetPort: 8443}]}
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: injector, namespace: platform}
  spec:
    selector: {matchLabels: {app: injector}}
    template:
      metadata: {labels: {app: injector}}
      spec:
        nodeSelector: {node-role.kubernetes.io/control-plane: ""}
        tolerations: [{key: node-role.kubernetes.io/control-plane, operator: Exists}]
        terminationGracePeriodSeconds: 1
        containers:
        - name: main
          image: $image
          command: [python3, /programs/injector.py]
          volumeMounts:
          - {name: usr, mountPath: /usr, readOnly: true}
          - {name: programs, mountPath: /programs}
          - {name: tls, mountPath: /tls}
        volumes:
        - {name: usr, hostPath: {path: /usr}}
        - {name: programs, configMap: {name: programs}}
        - {name: tls, secret: {secretName: injector}}
- apiVersion: admissionregistration.k8s.io/v1
  kind: MutatingWebhookConfiguration
  metadata: {name: injector}
  webhooks:
  - name: injector.example.com
    admissionReviewVersions: [v1]
    sideEffects: None
    clientConfig: {service: {name: injector, namespace: platform}, caBundle: $certificate}
    objectSelector: {matchExpressions: [{key: example.com/proxy, operator: Exists}]}
    rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
- {apiVersion: v1, kind: ServiceAccount, metadata: {name: operator, namespace: platform}}
- apiVersion: rbac.authorization.k8s.io/v1
  kind: ClusterRole
  metadata: {name: operator}
  rules:
  - {apiGroups: [""], resources: [pods, pods/status], verbs: [list, create, patch]}
  - {apiGroups: [example.com], resources: [caches], verbs: [list]}
- apiVersion: rbac.authorization.k8s.io/v1
  kind: ClusterRoleBinding
  metadata: {name: operator}
  roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: operator}
  subjects: [{kind: ServiceAccount, name: operator, namespace: platform}]
# The operator runs on a worker, so an action may move it too.
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: operator, namespace: platform}
  spec:
    selector: {matchLabels: {app: operator}}
    template:
      metadata: {labels: {app: operator}}
      spec:
        serviceAccountName: operator
        terminationGracePeriodSeconds: 1
        tolerations:
        - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 5}
        - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 5}
        containers:
        - name: main
          image: $image
          command: [python3, /programs/cache_operator.py]
          volumeMounts:
          - {name: usr, mountPath: /usr, readOnly: true}
          - {name: programs, mountPath: /programs}
        volumes:
        - {name: usr, hostPath: {path: /usr}}
        - {name: programs, configMap: {name: programs}}
