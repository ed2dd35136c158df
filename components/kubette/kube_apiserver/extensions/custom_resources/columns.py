"""Pure: `additionalPrinterColumns` as the columns and cells of a Table."""

from collections.abc import Mapping
from functools import cache, lru_cache
from itertools import takewhile

from kubette.apimachinery import jsonpath, jsonpath_syntax, k8s, schema, timestamps
from kubette.apimachinery.object_meta import OBJECT_META
from kubette.kube_apiserver.kinds.cells import ColumnDefinition

NAME: k8s.CustomResourceColumnDefinition = {
    "name": "Name",
    "type": "string",
    "format": "name",
    "jsonPath": ".metadata.name",
}
AGE: k8s.CustomResourceColumnDefinition = {
    "name": "Age",
    "type": "date",
    "jsonPath": ".metadata.creationTimestamp",
}  # the column of a version that declares none


# A table follows the same few paths in each of its rows.
_path = lru_cache(maxsize=1024)(jsonpath_syntax.parse_path)


def of_version(version: k8s.CustomResourceDefinitionVersion) -> list[k8s.CustomResourceColumnDefinition]:
    """Return the columns of a version. As upstream, a path that cannot be read drops its column and all later ones."""
    declared = version.get("additionalPrinterColumns") or [AGE]
    return [NAME, *takewhile(lambda column: not jsonpath_syntax.fault(column["jsonPath"]), declared)]


@cache
def _of_metadata() -> dict[str, str]:
    return {
        f".metadata.{name}": field["description"]
        for name, field in schema.load_definitions()[OBJECT_META]["properties"].items()
    }


def definition(column: k8s.CustomResourceColumnDefinition) -> ColumnDefinition:
    description = _of_metadata()[column["jsonPath"]] if column is NAME or column is AGE else column.get("description")
    return {
        "name": column["name"],
        "type": column["type"],
        "format": column.get("format", ""),
        "description": description or f"The value at {column['jsonPath']}",
        "priority": column.get("priority", 0),
    }


def cell(column: k8s.CustomResourceColumnDefinition, obj: Mapping[str, object], now: float) -> object:
    """Return the first value at the column's path, or None if it is missing or not of the column's type."""
    try:
        found = jsonpath.follow(_path(column["jsonPath"]), [obj])
    except (jsonpath_syntax.JsonPathError, RecursionError):
        return None
    if not found:
        return None
    match column["type"], found[0]:
        case "string", None:
            return "<no value>"
        case "string", value:
            return jsonpath.shown(value)
        case form, bool(value):
            return value if form == "boolean" else None
        case "integer", int(value) | float(value) if abs(value) < 2**63:
            return int(value)
        case "number", int(value) | float(value):
            return value
        case "date", str(value):
            return _age(value, now)
    return None


def _age(text: str, now: float) -> str:
    try:
        return timestamps.human_duration(now - timestamps.parse_time(text)) if text else "<unknown>"
    except ValueError:
        return "<invalid>"
