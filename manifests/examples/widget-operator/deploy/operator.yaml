# A kind, and the operator that keeps a ConfigMap for each of its objects. Its code is in a ConfigMap, so that there is no image to build.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: widgets.shop.example
spec:
  group: shop.example
  scope: Namespaced
  names: {plural: widgets, kind: Widget}
  versions:
    - name: v1
      served: true
      storage: true
      subresources:
        status: {}
      schema:
        openAPIV3Schema:
          type: object
          properties:
            spec:
              type: object
              required: [colour]
              properties:
                colour: {type: string}
            status:
              type: object
              properties:
                painted: {type: string}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: widget-operator
data:
  widgets.py: |
    import kopf
    import kubernetes

    kubernetes.config.load_incluster_config()
    core = kubernetes.client.CoreV1Api()
    custom = kubernetes.client.CustomObjectsApi()


    @kopf.on.startup()
    def configure(settings, **_):
        settings.persistence.progress_storage = kopf.AnnotationsProgressStorage()


    @kopf.on.create("widgets", backoff=1)
    @kopf.on.update("widgets", backoff=1)
    def paint(name, namespace, spec, **_):
        paint = {"metadata": {"name": name}, "data": {"colour": spec["colour"]}}
        kopf.adopt(paint)  # it goes when its widget goes
        try:
            core.create_namespaced_config_map(namespace, paint)
        except kubernetes.client.ApiException as error:
            if error.status != 409:
                raise
            core.replace_namespaced_config_map(name, namespace, paint)
        # kopf marks a change as handled before it sends `patch.status`, so a crash in between would lose the status.
        status = {"status": {"painted": spec["colour"]}}
        custom.patch_namespaced_custom_object_status("shop.example", "v1", namespace, "widgets", name, status)
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: widget-operator
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: widget-operator
rules:
  - {apiGroups: [shop.example], resources: [widgets, widgets/status], verbs: [list, watch, patch]}
  - {apiGroups: [apiextensions.k8s.io], resources: [customresourcedefinitions], verbs: [list, watch]}
  - {apiGroups: [""], resources: [namespaces], verbs: [list, watch]}
  - {apiGroups: [""], resources: [configmaps], verbs: [create, update]}
  - {apiGroups: [""], resources: [events], verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: widget-operator
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: widget-operator}
subjects:
  - {kind: ServiceAccount, name: widget-operator, namespace: default}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: widget-operator
spec:
  strategy: {type: Recreate}
  selector:
    matchLabels: {app: widget-operator}
  template:
    metadata:
      labels: {app: widget-operator}
    spec:
      serviceAccountName: widget-operator
      containers:
        - name: operator
          image: python:3.13-slim
          command:
            - sh
            - -c
            - |
              # Offline a stand-in plays the image, and has the Python of the tests with its packages. The real image fetches them.
              python=$(command -v kubette-python) || { python=python3; pip install kopf kubernetes; }
              exec $python -m kopf run --standalone --all-namespaces /operator/widgets.py
          volumeMounts:
            - {name: code, mountPath: /operator}
      volumes:
        - name: code
          configMap: {name: widget-operator}
