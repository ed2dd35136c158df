apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: tills.shop.example
spec:
  group: shop.example
  scope: Namespaced
  names: {kind: Till, plural: tills}
  versions:
  - name: v1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        properties:
          spec:
            type: object
            required: [float, currency]
            x-kubernetes-validations:
            - {rule: "has(self.printer) == has(self.paper)", message: a receipt needs both}
            properties:
              float: {type: string, enum: ["100", plenty]}
              currency: {type: string, enum: [EUR, CHF, GBP]}
              printer: {type: string, enum: [thermal]}
              paper: {type: string, enum: [narrow]}
---
apiVersion: shop.example/v1
kind: Till
metadata:
  name: front
  namespace: market
spec:
  float: "100"
  currency: EUR
