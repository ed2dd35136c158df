"""Pure: limits a field set to the fields that an endpoint can write (upstream's filters of reset fields)."""

import functools
from typing import NamedTuple

from kubette.apimachinery import field_set, typed
from kubette.apimachinery.field_set import Trie

# There are only a few lists of reset fields.
_as_field_set = functools.cache(field_set.of_paths)


class Endpoint(NamedTuple):
    """A resource or subresource, with the paths that its strategy resets."""

    reset_fields: tuple[tuple[str, ...], ...]

    def writable(self, fields: Trie) -> Trie:
        if not fields or not self.reset_fields:
            return fields
        return field_set.recursive_difference(fields, _as_field_set(*self.reset_fields))

    def limited(self, comparison: typed.Comparison) -> typed.Comparison:
        return typed.Comparison(*map(self.writable, comparison))

    def changed(self, comparison: typed.Comparison) -> Trie:
        """Return the writable fields that were added or modified."""
        return self.writable(field_set.union(comparison.added, comparison.modified))
