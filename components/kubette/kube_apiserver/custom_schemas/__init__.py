"""Pure: the schemas that users write into CustomResourceDefinitions.

`structure`, `schema_checks` and `default_checks` validate a schema, and `merging` converts it for apply. `decoding`
prunes and defaults an object, and `values` and `markers` validate it.
"""
