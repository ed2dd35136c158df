"""A custom resource that accepts any fields."""


def definition(scope: str = "Namespaced", version: str = "v1") -> str:
    return f"""
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: gadgets.example.com
spec:
  group: example.com
  scope: {scope}
  names:
    plural: gadgets
    kind: Gadget
  versions:
  - name: {version}
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        x-kubernetes-preserve-unknown-fields: true
"""
