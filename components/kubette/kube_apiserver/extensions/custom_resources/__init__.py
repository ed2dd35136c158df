"""Custom resources (upstream's apiextensions-apiserver). What their schemas mean is in `custom_schemas`.

`definitions` says what a CustomResourceDefinition adds to the catalogue, `conversion` changes an object's version.
`serving` follows the definitions in etcd, `controller` writes their status and empties them.
"""
