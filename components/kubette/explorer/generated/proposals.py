"""Pure: derives from a CRD's schema and a sample the changes that are worth trying, and ranks them."""

import collections
import enum
import re
from collections.abc import Iterator
from typing import Any, NamedTuple

from kubette.api.smallest_value import SmallestValue
from kubette.apimachinery.objects import Object
from kubette.explorer.generated import shapes, values
from kubette.explorer.generated.scenario import SAMPLE, Edit, Path, Version

DEPTH_MAX = 9
ENUM_VALUES_MAX = 4
FIELDS_OF_ITEM = 3
RIVALS_MAX = 3
_NOT_DESIRED = ("apiVersion", "kind", "metadata", "status")
_OPEN = "x-kubernetes-preserve-unknown-fields"
_ENABLING = ("enabled", "enable", "create")
_WRAPPERS = ("spec", "metadata")  # An embedded object has these levels, but its fields are no less important.
_SET_ONCE = re.compile(
    r"(?i)\b(is|are) immutable|(^|\. )immutable\b|(cannot|can't|can not|must not) be (changed|updated|modified)"
    r"|only (\w+ ){0,3}(at|on|during) (\w+ ){0,2}(creation|bootstrap|initialization)"
)
_REFERENCE = re.compile(r"(?i)secret|configMap|ref$|claimName|className|storageClass|existing")
# This finds the first field in a CEL rule that asks for one of several.
_ONE_OF_FIELDS = re.compile(r"has\(self\.(\w+)\) *(?:!=|\|\| *has|\? *1)")
_STRING_MAP = {"type": "object", "additionalProperties": {"type": "string"}}
_OS_LABELS = ("kubernetes.io/os", "beta.kubernetes.io/os")  # These leave a pod able to run on any node.


class Cost(enum.IntEnum):
    """A change's rank is the depth of its field plus these. A lower rank comes sooner."""

    NOT_IN_SAMPLE = 1  # The sample shows what its author cares about, and what the operator can use.
    DOUBTFUL = 1  # The operator will probably refuse a made-up name, and then little else is tested.
    SECOND_VALUE = 3  # Setting a field and removing it has already run most of the code that changing it runs.
    SPELLED_OUT = 2  # A switch that is unset is probably off already.
    EMPTY = 3  # An object is also there, with its other fields unset, whenever one of its fields is tried.
    METADATA = 1  # Many operators ignore the resource's own labels and annotations.
    REPEATED = 1  # For each two earlier fields of this name. Components often share the code for their settings.


class Proposal(NamedTuple):
    """A change from the version `before` to the one that also has the `edit`.

    `fallbacks` are other values for the edit, in case the API refuses it. A change that `is_doubtful` may well be one
    that the operator cannot use, or that turns a part off. It would then hide the other changes of its batch.

    Some fields exclude each other. Each of the `rivals` has edits that may make room for this one. The `companions`
    are made in the same step as the edit.
    """

    before: Version
    edit: Edit
    rank: int = 0
    is_doubtful: bool = False
    fallbacks: tuple[Edit, ...] = ()
    rivals: tuple[Version, ...] = ()
    companions: Version = ()

    @property
    def after(self) -> Version:
        kept = (each for each in (*self.before, *self.companions) if each.path != self.edit.path)
        return (*kept, self.edit)

    def variants(self) -> Iterator["Proposal"]:
        """Yield this change, and then what to try in its place if the API refuses it."""
        for edit in (self.edit, *self.fallbacks):
            yield self._replace(edit=edit)
        for removal in self.rivals:
            if self.before:
                yield self._replace(before=(*self.before, *removal))
            yield self._replace(companions=removal)
        if self.before:  # A union's type may be valid only together with its member.
            for removal in ((), *self.rivals):
                yield self._replace(before=self.before[:-1], companions=(self.before[-1], *removal))


class Omission(NamedTuple):
    """A field that gets no change."""

    path: Path
    reason: str


_Derived = Iterator[Proposal | Omission]


class _Field(NamedTuple):
    """One field of the schema, with its place. `value` is None if the field is unset in the version `base`."""

    schema: Object
    path: Path
    value: Any
    base: Version = SAMPLE
    is_required: bool = False
    cost: int = 0
    rivals: tuple[Version, ...] = ()

    @property
    def name(self) -> str:
        return _last_name(self.path)

    @property
    def is_metadata(self) -> bool:
        """Return whether this is a map of labels or annotations, or a key in one. Any value will do there."""
        return any(str(key).lower().endswith(("labels", "annotations")) for key in self.path[-2:])

    def child(self, key: str | int, schema: Object, value: object) -> "_Field":
        is_required = key in (self.schema.get("required") or ())
        return self._replace(
            schema=_completed(schema, value), path=(*self.path, key), value=value, is_required=is_required
        )

    def propose(self, edit: Edit, cost: int = 0, is_doubtful: bool = False) -> Proposal:
        is_new = self.value is None or bool(self.base)
        depth = 1 + sum(isinstance(key, str) and key not in _WRAPPERS for key in self.path[1:])
        rank = depth + self.cost + cost + Cost.NOT_IN_SAMPLE * is_new
        return Proposal(self.base, edit, rank, is_doubtful, rivals=self.rivals)

    def set_to(self, value: object, cost: int = 0, is_doubtful: bool = False) -> Proposal:
        return self.propose(Edit.to(self.path, value), cost, is_doubtful)

    def holding(self, value: object, cost: int = 0) -> "_Field":
        """Return the field as it is in the version that has set it to this value."""
        return self._replace(value=value, base=(*self.base, Edit.to(self.path, value)), cost=self.cost + cost)


def derive(schema: Object, sample: Object) -> list[Proposal]:
    """Return the changes in the order of the schema. `schema` is the CRD's `openAPIV3Schema`."""
    return _spread([each for each in _derive(schema, sample) if isinstance(each, Proposal)])


def omissions(schema: Object, sample: Object) -> list[Omission]:
    """Return the fields for which `derive` has no change."""
    return [each for each in _derive(schema, sample) if isinstance(each, Omission)]


def _derive(schema: Object, sample: Object) -> _Derived:
    desired = {key: value for key, value in sample.items() if key not in _NOT_DESIRED}
    properties: Object = {key: {} for key in desired} | (schema.get("properties") or {})
    root = _Field(schema, (), desired)
    for key, inner in properties.items():
        if key not in _NOT_DESIRED:
            yield from _changes(root.child(key, inner, desired.get(key))._replace(is_required=True))
    for key in ("labels", "annotations"):  # Many operators pass them on to what they create.
        field = _Field(_STRING_MAP, ("metadata", key), sample["metadata"].get(key), cost=Cost.METADATA)
        yield _new_key(field)


def _spread(found: list[Proposal]) -> list[Proposal]:
    """Let the first field of each name come before the many others of that name."""
    paths_by_name = collections.defaultdict[str, dict[Path, int]](dict)
    spread = {}
    for proposal in sorted(found, key=lambda each: each.rank):
        path = proposal.edit.path
        name = values.MADE_UP.sub("", "/".join(map(str, path[-2:] if _is_vague(path[-1]) else path[-1:])))
        earlier = paths_by_name[name].setdefault(path, len(paths_by_name[name]))
        spread[proposal] = proposal._replace(rank=proposal.rank + Cost.REPEATED * (earlier // 2))
    return [spread[proposal] for proposal in dict.fromkeys(found)]


def _is_vague(key: str | int) -> bool:
    return isinstance(key, int) or key in (*_ENABLING, "name", "type") or bool(values.MADE_UP.search(key))


def _completed(schema: object, value: object) -> Object:
    """Complete an open schema from the sample's own value."""
    known = dict(schema) if isinstance(schema, dict) else {}
    if "type" not in known and not known.get("x-kubernetes-int-or-string"):
        types = {bool: "boolean", int: "integer", float: "number", str: "string", list: "array", dict: "object"}
        known["type"] = types.get(type(value), "object")
    if isinstance(value, dict) and not isinstance(known.get("additionalProperties"), dict):
        properties = known.get("properties") or {}
        if not properties and value and all(isinstance(each, str) for each in value.values()):
            known["additionalProperties"] = {}
        else:
            known["properties"] = {**{key: {} for key in value}, **properties}
    return known


def _changes(field: _Field) -> _Derived:
    if len(field.path) > DEPTH_MAX:
        yield Omission(field.path, f"It is more than {DEPTH_MAX} levels deep.")
        return
    # The description of an object may be about only one of its fields.
    if "properties" not in field.schema and (
        said := _SET_ONCE.search(" ".join(field.schema.get("description", "").split()))
    ):
        yield Omission(field.path, f'Its description says "{said[0].lstrip(". ")}".')
        return
    if field.value is not None and not field.is_required and not isinstance(field.path[-1], int):
        yield field.propose(Edit(field.path), is_doubtful=not field.is_metadata)
    if field.value is None and (examples := shapes.examples(field.schema, field.name, values.words(field.path))):
        yield field.set_to(examples[0])
        yield field.holding(examples[0]).set_to(examples[1], Cost.SECOND_VALUE)
    elif field.schema.get("type") == "array":
        yield from _list_changes(field)
    elif field.schema.get("type") != "object":
        yield from _scalar_changes(field)
    elif field.schema.get("properties"):
        yield from _object_changes(field)
    elif field.value or field.schema.get("additionalProperties") or field.schema.get(_OPEN):
        yield from _map_changes(field)
    elif field.value is None:
        yield field.set_to({})


def _scalar_changes(field: _Field) -> _Derived:
    first, *others = values.scalars(field.schema, field.path, field.value) or [None]
    if first is None:
        yield Omission(field.path, "No other value was found that its schema allows.")
        return
    is_made_up = _is_made_up(field, first)
    cost = Cost.DOUBTFUL * is_made_up
    fallbacks = tuple(Edit.to(field.path, value) for value in others[:ENUM_VALUES_MAX])
    yield field.set_to(first, cost, is_doubtful=is_made_up or first is False)._replace(fallbacks=fallbacks)
    if isinstance(first, bool):
        yield from (field.set_to(value, Cost.SPELLED_OUT, is_doubtful=True) for value in others)
        return
    if "enum" in field.schema:
        yield from (field.set_to(value, number) for number, value in enumerate(others[: ENUM_VALUES_MAX - 1], 1))
    elif isinstance(first, int) and values.COUNT.fullmatch(field.name):
        yield from (field.set_to(value, is_doubtful=not value) for value in others[:1])
        if 0 not in (first, *others[:1], field.value) and not field.schema.get("minimum"):
            yield field.set_to(0, is_doubtful=True)
    if field.value is None and others:
        yield field.holding(first).set_to(others[0], cost + Cost.SECOND_VALUE, is_made_up)


def _is_made_up(field: _Field, value: object) -> bool:
    """Return whether a value names something that does not exist, or is a mere guess."""
    if not isinstance(value, str) or field.is_metadata or "enum" in field.schema:
        return False
    is_reference = any(_REFERENCE.search(str(key)) for key in field.path[-2:])
    return is_reference or bool(values.MADE_UP.fullmatch(value))


def _object_changes(field: _Field) -> _Derived:
    if field.value is None:
        least = _least(field)
        is_doubtful = bool(values.MADE_UP.search(str(least)))
        yield field.set_to(least, Cost.DOUBTFUL * is_doubtful if least else Cost.EMPTY, is_doubtful)
        if least:
            field = field.holding(least, Cost.DOUBTFUL * is_doubtful)
    elif switch := _closed_switch(field):
        # The other fields of a feature that is off would have no effect.
        turned_on = Edit.to((*field.path, switch), True)
        yield field.propose(turned_on)
        field = field._replace(value={**field.value, switch: True}, base=(*field.base, turned_on))
    present = field.value or {}
    # Of an embedded type that the sample uses, only the fields that it has set are of interest.
    is_embedded = bool(shapes.examples(field.schema, field.name, ("", ""))) and "image" not in present
    for key, schema in field.schema["properties"].items():
        is_settled = key in _ENABLING and bool(field.base) and present.get(key) is True
        if is_embedded and key not in present:
            yield Omission((*field.path, key), "It is part of a type of Kubernetes, and the sample does not set it.")
        elif not is_settled:
            yield from _changes(_member(field, key, schema))


def _member(parent: _Field, key: str, schema: Object) -> _Field:
    """Return a field of an object, with what it needs if the object is a union."""
    present = parent.value or {}
    field = parent.child(key, schema, present.get(key))
    if field.value is not None:
        return field
    if selection := _selection(parent, key):
        field = field._replace(base=(*field.base, selection))
    # A rule or a webhook may allow only one of several fields. The API's response will tell.
    rules = str([parent.schema.get(each) for each in ("x-kubernetes-validations", "oneOf", "anyOf", "allOf", "not")])
    optional = [name for name in present if name not in (parent.schema.get("required") or ())]
    optional.sort(key=lambda name: (name not in rules, not isinstance(present[name], dict)))
    rivals = [(Edit((*parent.path, name)),) for name in optional[:RIVALS_MAX]]
    return field._replace(rivals=(*rivals, *parent.rivals)[: 2 * RIVALS_MAX])


def _selection(parent: _Field, key: str) -> Edit | None:
    """Return the edit that selects a member of a union, as `type: RollingUpdate` selects `rollingUpdate`."""
    for name, schema in parent.schema["properties"].items():
        present = (parent.value or {}).get(name, schema.get("default"))
        for choice in values.choices(schema, (*parent.path, name)):
            if name != key and choice != present and re.match(rf"(?i:{choice})(?![a-z])", key):
                return Edit.to((*parent.path, name), choice)
    return None


def _switch(schema: Object) -> str | None:
    properties = schema.get("properties") or {}
    return next((key for key in _ENABLING if properties.get(key, {}).get("type") == "boolean"), None)


def _closed_switch(field: _Field) -> str | None:
    switch = _switch(field.schema)
    if switch and not field.value.get(switch, field.schema["properties"][switch].get("default")):
        return switch
    return None


class _SmallestUsefulValue(SmallestValue):
    """Builds a value that gives an operator something to do: its lists have an item, and its features are on."""

    def of(self, schema: Object, path: Path = ()) -> object:
        return super().of(_completed(schema, None), path)

    def of_object(self, schema: Object, path: Path = ()) -> Object:
        made = super().of_object(schema, path)
        if switch := _switch(schema):
            made[switch] = True
        return made

    def of_scalar(self, schema: Object, path: Path) -> object:
        return next(iter(values.scalars(schema, path)), "")

    def ready_values(self, schema: Object, path: Path) -> list[object]:
        if schema.get("default") and schema.get("type") not in ("object", "array"):
            return [schema["default"]]
        return shapes.examples(schema, _last_name(path), values.words(path))

    def field_names(self, schema: Object, path: Path) -> list[str]:
        properties = schema.get("properties") or {}
        is_item = isinstance(path[-1], int)
        wanted = super().field_names(schema, path)
        if is_item or len(properties) == 1:
            wanted.append("name")
        if alternatives := schema.get("oneOf") or schema.get("anyOf"):
            wanted += alternatives[0].get("required") or ()
        if not wanted and (choice := _ONE_OF_FIELDS.search(str(schema.get("x-kubernetes-validations")))):
            wanted.append(choice[1])
        if is_item and properties.keys().isdisjoint(wanted):  # An empty item would be of no use.
            wanted += list(properties)[:FIELDS_OF_ITEM]
        return [name for name in wanted if name in properties]

    def item_count(self, schema: Object) -> int:
        return max(1, int(schema.get("minItems", 1)))


def _least(field: _Field) -> object:
    return _SmallestUsefulValue().of(field.schema, field.path)


def _last_name(path: Path) -> str:
    return next(key for key in reversed(path) if isinstance(key, str))


def _list_changes(field: _Field) -> _Derived:
    if not field.value:
        least = _least(field)
        is_doubtful = bool(re.search(rf"'{values.MADE_UP.pattern}'", str(least)))
        yield field.set_to(least, Cost.DOUBTFUL * is_doubtful, is_doubtful)
        field = field.holding(least, Cost.SECOND_VALUE + Cost.DOUBTFUL * is_doubtful)
    items = field.value
    first = field.child(0, field.schema.get("items") or {}, items[0])
    if len(items) > 1:
        yield field.propose(Edit((*field.path, len(items) - 1)), is_doubtful=True)
    if (another := _another(field, first)) is not None and another not in items:
        yield field.propose(Edit.to((*field.path, len(items)), another))
    yield from _changes(first)


def _another(field: _Field, first: _Field) -> object:
    """Return one more item for a list: a copy of the first, with other values where items must differ."""
    place = (*field.path, len(field.value))
    if examples := shapes.examples(first.schema, "", values.words(place)):
        return examples[1]
    if not isinstance(first.value, dict):
        return next((each for each in values.scalars(first.schema, place) if each not in field.value), None)
    item = dict(first.value)
    for key in field.schema.get("x-kubernetes-list-map-keys") or ("name", "port", "containerPort", "key", "host"):
        if key in item and key != "protocol":
            schema = _completed(first.schema.get("properties", {}).get(key), item[key])
            taken = [each.get(key) for each in field.value if isinstance(each, dict)]
            unused = (each for each in values.scalars(schema, (*place, key), item[key]) if each not in taken)
            item[key] = next(unused, item[key])
    return item


def _map_changes(field: _Field) -> _Derived:
    added = _new_key(field)
    yield added
    if not field.value:
        first = added.edit.value
        key = added.edit.path[-1]
        inner = field.child(key, _value_schema(field), first)
        inner = inner.holding(first, Cost.SECOND_VALUE)._replace(is_required=True)
        if not _is_node_selector(field):
            yield from _changes(inner)
        # Removing one of two keys is a different case from removing the map.
        yield _new_key(field._replace(value={key: first}, base=inner.base, cost=inner.cost))
        return
    for key, value in field.value.items():
        yield from _changes(field.child(key, field.schema.get("additionalProperties") or {}, value))


def _is_node_selector(field: _Field) -> bool:
    return field.name.lower().endswith("nodeselector")


def _value_schema(field: _Field) -> Object:
    schema = field.schema.get("additionalProperties")
    return schema if isinstance(schema, dict) and schema else {"type": "string"}


def _new_key(field: _Field) -> Proposal:
    present = field.value or {}
    word = values.words(field.path)[bool(present)]
    if _is_node_selector(field):
        key = next((each for each in _OS_LABELS if each not in present), word)
        return field.propose(Edit.to((*field.path, key), "linux"))
    if field.name in ("limits", "requests"):
        return field.propose(Edit.to((*field.path, "ephemeral-storage"), "1Gi"))
    schema = _value_schema(field)
    value = word if schema.get("type") == "string" and field.is_metadata else _least(field.child(word, schema, None))
    return field.propose(Edit.to((*field.path, word), value), is_doubtful=not field.is_metadata)
