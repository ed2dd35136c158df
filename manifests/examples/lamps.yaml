# A kind of your own. docs/extensions.md tries it out.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: lamps.home.example
spec:
  group: home.example
  scope: Namespaced
  names: {plural: lamps, kind: Lamp}
  versions:
    - name: v1
      served: true
      storage: true
      subresources:
        status: {}
        scale: {specReplicasPath: .spec.bulbs, statusReplicasPath: .status.bulbs}
      additionalPrinterColumns:
        - {name: Room, type: string, jsonPath: .spec.room}
        - {name: Bulbs, type: integer, jsonPath: .spec.bulbs}
      selectableFields:
        - jsonPath: .spec.room
      schema:
        openAPIV3Schema:
          type: object
          properties:
            spec:
              type: object
              required: [room]
              properties:
                room:
                  description: Where the lamp hangs.
                  type: string
                  x-kubernetes-validations:
                    - {rule: self == oldSelf, message: a lamp stays in its room}
                bulbs: {type: integer, default: 1, maximum: 5}
            status:
              type: object
              properties:
                bulbs: {type: integer}
