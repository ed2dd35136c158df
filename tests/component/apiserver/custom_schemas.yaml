# Inputs of test_custom_resources_beside_real.py. `x-` stands for `x-kubernetes-`.

# Fields of one definition: [schema, values to try beside one of each type].
fields:
  text: [{type: string, minLength: 2, maxLength: 4, pattern: "^\\p{Ll}+$"}, [äöüß, abcde, AB, "ab\n"]]
  letter: [{type: string, maxLength: 1}, [ab]]
  whole: [{type: integer, format: int32, minimum: 2, maximum: 1000000, multipleOf: 2}, [2, 4.0, 1000002, 3000000000, 1.0e+30, 9223372036854775808]]
  real: [{type: number, minimum: 0, exclusiveMinimum: true, maximum: 2000000, exclusiveMaximum: true}, [0, 2000000, 2000000.5, -0.5]]
  choice: [{type: string, enum: [a, "="], default: a}, ["=", b]]
  count: [{type: integer, enum: [2, 3]}, [3]]
  flag: [{type: boolean, default: false}, []]
  optional: [{type: string, nullable: true, default: d}, []]
  port: [{x-int-or-string: true, pattern: "^[0-9]+%$"}, [5%]]
  either: [{x-int-or-string: true, anyOf: [{type: integer}, {type: string}]}, []]
  anything: [{x-preserve-unknown-fields: true}, [{a: {b: null, c: [{d: 1.0}]}}]]
  partly: [{type: object, x-preserve-unknown-fields: true, properties: {known: {type: object, properties: {a: {type: string}}}}}, [{known: {a: b, c: d}, e: {f: g}}]]
  hollow: [{type: object, title: t, description: d, example: {}}, []]
  open: [{type: object, additionalProperties: true}, [{a: {b: c}}]]
  closed: [{type: object, additionalProperties: false}, []]
  entries: [{type: object, minProperties: 1, maxProperties: 1, additionalProperties: {type: integer, default: 7}}, [{a: null}, {a: 1, b: 2}]]
  atom: [{type: object, x-map-type: atomic, additionalProperties: {type: string}}, [{a: null}]]
  nested: [{type: object, default: {}, properties: {inner: {type: object, default: {}, properties: {a: {type: integer, default: 0}}}}}, [{inner: null}]]
  needs: [{type: object, required: [a, b], properties: {a: {type: string}, b: {type: string, nullable: true}}}, [{a: null, b: null}]]
  list: [{type: array, minItems: 1, maxItems: 2, items: {type: string}}, [[a, b, c], [null], [1]]]
  set: [{type: array, x-list-type: set, items: {type: string, default: d}}, [[a, b, a, a], [null]]]
  keyed:
    - {type: array, x-list-type: map, x-list-map-keys: [name, port], items: {type: object, required: [name], properties: {name: {type: string}, port: {type: integer, default: 80}}}}
    - [[{name: a}, {name: a, port: 81}], [{name: a}, {name: a, port: 80}], [{name: a, odd: 1}], [{}]]
  template:
    - {type: object, x-embedded-resource: true, x-preserve-unknown-fields: true}
    - [{apiVersion: v1, kind: Pod, metadata: {odd: 1, labels: {a: b}}, spec: {a: 1}}, {apiVersion: a/b/c, kind: "a b", metadata: {name: a/b}}, {apiVersion: "", kind: ""},
       {apiVersion: 1, kind: A}, {apiVersion: v1, kind: A, metadata: {name: 1}}]
  pruned: [{type: object, x-embedded-resource: true, properties: {spec: {type: string}}}, [{apiVersion: v1, kind: A, metadata: {name: a}, odd: 1}]]
  one: [{type: object, properties: {a: {type: string}, b: {type: string}}, oneOf: [{required: [a]}, {required: [b]}]}, [{a: a, b: b}]]
  closest: [{type: object, properties: {a: {type: string}, b: {type: string}}, anyOf: [{required: [b]}, {properties: {a: {minLength: 3}}}]}, []]
  all: [{type: integer, allOf: [{minimum: 2}, {multipleOf: 2}], not: {enum: [4]}}, [3, 4, 6]]
  ruled: [{type: integer, maximum: 9, x-validations: [{rule: "self != 1", message: not one}, {rule: "self < 5", reason: FieldValueForbidden}]}, [2, 10]]

formats:
  bsonobjectid: [507f1f77bcf86cd799439011, 507f]
  byte: [YQ==, YQ, Y===, a_b-]
  cidr: [10.0.0.1/8, 10.0.0.0/33, "::/0", 010.0.0.0/8, 10.0.0.0]
  creditcard: [4111 1111 1111 1111, "4111111111111112"]
  date: ["2024-02-29", "2023-02-29", "20240101"]
  date-time: ["2024-02-29T10:00:00.5+01:00", "2024-02-29t10:00:00z", "2024-02-29T24:00:00Z", "2024-02-29T10:00:00", 1, true]
  duration: [1h30m, 3 days, "0", "5", 1y, -1.5s]
  email: [a@b, "A B <a@b.example>", a@, a..b@c, a b@c]
  hexcolor: ["#fff", ffffff, "#ffff"]
  hostname: [a.example, my-host, a-b, a_b.example, a.b, bücher.example, 1.2.3.4]
  ipv4: [1.2.3.4, 01.2.3.4, 1.2.3, "::1", "::ffff:1.2.3.4"]
  ipv6: ["::1", 1.2.3.4, "fe80::1%a"]
  isbn: ["0321751043", 978-0321751041, "0321751044"]
  k8s-short-name: [A_]
  mac: ["00:11:22:33:44:aa", 0011.2233.44aa, "00:11"]
  password: []
  rgbcolor: ["rgb(1, 2,255)", "rgb(1,2,256)"]
  ssn: [123-45-6789, "123456789"]
  uri: ["https://a.example/b?c", /a, "mailto:a", "http://a b", "http://a:b", /%zz]
  uuid: [A987FBC9-4BED-3078-CF07-9141BA07C9F3, a987fbc94bed3078cf079141ba07c9f3]
  uuid4: [57b73598-8764-4ad0-a76a-679bb6640eb1, a987fbc9-4bed-3078-cf07-9141ba07c9f3]

# Each is tried as the whole schema, with a status subresource and without, and as that of a field.
schemas:
  - {}
  - {type: "null"}
  - {type: array}
  - {type: array, items: {}}
  - {type: array, items: [{type: string}]}
  - {type: array, items: {type: string, odd: 1, nullable: false}, uniqueItems: true}
  - {type: object, additionalProperties: 1}
  - {type: object, properties: {a: {type: string}}, additionalProperties: false}
  - {type: object, nullable: true, odd: 1}
  - {type: object, $schema: a}
  - {type: object, $ref: a, id: b, definitions: {a: {}}, patternProperties: {a: {}}}
  - {type: string, pattern: "(?=a)"}
  - {type: string, format: odd}
  - {type: object, x-preserve-unknown-fields: false}
  - {x-int-or-string: true, x-preserve-unknown-fields: true, x-embedded-resource: true}
  - {x-int-or-string: true, allOf: [{anyOf: [{type: integer}, {type: string}]}, {type: string}]}
  - {type: object, anyOf: [{description: a, nullable: true, default: 1, properties: {metadata: {}}, items: {}, additionalProperties: {}}]}
  - {type: object, not: {additionalProperties: false}}
  - {type: object, properties: {metadata: {type: object, properties: {labels: {type: object}}}, kind: {type: integer}}}
  - {type: object, properties: {metadata: {type: object, properties: {name: {type: string, default: a}}}}}
  - {type: object, x-embedded-resource: true, properties: {metadata: {type: object, properties: {name: {type: string, default: a/b}}}}}
  - {type: object, x-embedded-resource: true, x-preserve-unknown-fields: true, default: {kind: A}}
  - {type: object, properties: {a: {type: integer, minimum: 2}}, default: {a: 1, b: 2}}
  - {type: integer, default: a}
  - {type: integer, default: 1, x-validations: [{rule: self > 1}]}
  - {type: object, x-validations: [{rule: self.odd}]}
  - {type: string, x-map-type: odd, x-list-type: odd, x-list-map-keys: [a]}
  - {type: array, x-list-type: set, items: {type: object, nullable: true}}
  - {type: array, x-list-type: map, items: {type: string}}
  - {type: array, x-list-type: map, x-list-map-keys: [a, a, b], items: {type: object, properties: {a: {type: object, nullable: true}}}}
