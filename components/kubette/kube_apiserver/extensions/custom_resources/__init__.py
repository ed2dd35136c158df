"""Custom resources (upstream's apiextensions-apiserver).

Of a definition: `structure`, `schema_checks`, `default_checks` say whether its schemas are sound, `conditions` what its status is, `definitions` what it
adds to the catalogue. Of an object: `decoding` prunes and defaults, `values` and `markers` validate, `conversion` changes its version.
`serving` follows the definitions in etcd, `controller` writes their status and empties them.
"""
