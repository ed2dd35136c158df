apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: shops.shop.example
spec:
  group: shop.example
  scope: Namespaced
  names: {kind: Shop, plural: shops}
  versions:
  - name: v1
    served: true
    storage: true
    subresources: {status: {}}
    schema:
      openAPIV3Schema:
        type: object
        properties:
          status: {type: object, x-kubernetes-preserve-unknown-fields: true}
          spec:
            type: object
            required: [title, replicas, secretName, engine, region]
            properties:
              title: {type: string, pattern: "^Shop [0-9]$"}
              replicas: {type: integer, maximum: 1}
              floor: {type: integer, minimum: 1, maximum: 1}
              secretName: {type: string}
              engine: {type: string, enum: [files, tables]}
              backup: {type: boolean, default: false}
              audit: {type: boolean, default: false}
              region:
                type: string
                x-kubernetes-validations: [{rule: self == oldSelf}]
---
apiVersion: v1
kind: Secret
metadata:
  name: payments
---
apiVersion: shop.example/v1
kind: Shop
metadata:
  name: books
spec:
  title: Shop 1
  replicas: 1
  secretName: payments
  engine: files
  region: north
