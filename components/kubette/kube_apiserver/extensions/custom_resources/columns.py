"""Pure: `additionalPrinterColumns` as the columns and cells of a Table."""

from typing import Any

from kubette.apimachinery import jsonpath, timestamps
from kubette.kube_apiserver.extensions.custom_resources import keywords

Object = dict[str, Any]

AGE = {"name": "Age", "type": "date", "jsonPath": ".metadata.creationTimestamp"}  # of a version that names none


def definition(column: Object) -> Object:
    return {
        "name": column["name"],
        "type": column["type"],
        "format": column.get("format", ""),
        "description": column.get("description") or f"Custom resource definition column (in JSONPath format): {column['jsonPath']}",
        "priority": column.get("priority", 0),
    }


def cell(column: Object, obj: Object, now: float) -> Any:
    """The first value that the path finds; None if there is none of the column's type."""
    try:
        found = jsonpath.look_up(column["jsonPath"], obj, obj)
    except ValueError:
        return None
    if not found:
        return None
    match column["type"], found[0]:
        case "string", None:
            return "<no value>"
        case "string", value:
            return value if isinstance(value, str) else keywords.canonical(value).decode()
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
