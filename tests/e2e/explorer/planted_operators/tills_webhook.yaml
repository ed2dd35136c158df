apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: tills
webhooks:
- name: currency.shop.example
  admissionReviewVersions: [v1]
  sideEffects: None
  clientConfig:
    service: {name: tills, namespace: default}
  rules:
  - {apiGroups: [shop.example], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [tills]}
