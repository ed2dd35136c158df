"""Pure: the schemas that users write into CustomResourceDefinitions.

Of a schema: `structure`, `schema_checks`, `default_checks` say whether it is sound, `merging` how apply sees it. Of an
object: `decoding` prunes and defaults, `values` and `markers` validate.
"""
