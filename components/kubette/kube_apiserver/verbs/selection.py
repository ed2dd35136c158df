"""Which records a list or watch shows: a namespace, a label selector, a field selector and a shard.

The name and the namespace are read off the key; labels and other fields are parsed once per record, and only when a
selector asks. A list first skips the records in whose bytes a wanted value does not even occur: `kubectl describe`
looks for a few among all events.
"""

import re
from collections.abc import Callable, Sequence
from typing import Any

from kubette.apimachinery import meta, selectors
from kubette.kube_apiserver.storage.record import Record
from kubette.kube_apiserver.verbs import shards

Fields = Callable[[dict[str, Any]], dict[str, str]]
KEY_FIELDS = frozenset({"metadata.name", "metadata.namespace"})
_SPELT_AS_IT_IS = re.compile(r"[\w.-]+", re.ASCII)  # No JSON encoder escapes these characters.
_OF_ABSENT_FIELDS = ("0", "false")


class Selection:
    """Says which records match. It is `everything` if nothing but the namespace restricts it."""

    def __init__(
        self,
        namespace: str,
        labels: selectors.Selector,
        fields: selectors.FieldSelector,
        read_fields: Fields,
        shard: shards.Shard | None = None,
    ) -> None:
        self.namespace = namespace or fields.required_value("metadata.namespace") or ""
        self.name = fields.required_value("metadata.name")
        self.everything = labels.empty and fields.empty and shard is None
        self.shard = shard
        self.prefix = f"{self.namespace}/" if self.namespace else ""
        self._labels = None if labels.empty else labels
        self._fields = None if fields.empty else fields
        self._read = read_fields
        self._by_key = all(term.field in KEY_FIELDS for term in fields.terms)
        wanted = [
            term.value
            for term in fields.terms
            if term.operator == selectors.EQUALS and term.value not in _OF_ABSENT_FIELDS
        ]
        wanted += [
            one.values[0]
            for one in labels.requirements
            if one.operator in (selectors.EQUALS, selectors.IN) and len(one.values) == 1
        ]
        self._telltale = max(filter(_SPELT_AS_IT_IS.fullmatch, wanted), key=len, default="").encode()

    def candidates(self, records: Sequence[Record]) -> list[Record]:
        """Return a superset of the matching records, without parsing any."""
        telltale = self._telltale
        return [record for record in records if telltale in record.data]

    def matches(self, record: Record) -> bool:
        if self.prefix and not record.key.startswith(self.prefix):
            return False
        if self._fields is not None:
            if self._by_key:
                seen = {"metadata.name": record.name, "metadata.namespace": record.namespace}
            else:
                seen = record.fields(self._read)
            if not self._fields.matches(seen):
                return False
        if self._labels is not None and not self._labels.matches(record.labels()):
            return False
        return self.shard is None or self.shard.has(_value_of(self.shard.field, record))


def _value_of(field: str, record: Record) -> str:
    return record.namespace if field == shards.NAMESPACE else meta.uid(record.shared())
