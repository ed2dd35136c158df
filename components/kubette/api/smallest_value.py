"""Pure: builds the smallest value that a CRD's schema allows. It may still break a pattern or a CEL rule."""

from kubette.apimachinery.objects import Object
from kubette.stdx.mappings import get_in

Path = tuple[str | int, ...]


class SmallestValue:
    """Walks a schema. Each choice is a method, so that a subclass can ask for more than the schema requires."""

    def of(self, schema: Object, path: Path = ()) -> object:
        """Return a value for the field at `path`, which has this schema."""
        if ready := self.ready_values(schema, path):
            return ready[0]
        match schema.get("type"):
            case "object":
                return self.of_object(schema, path)
            case "array":
                items = schema.get("items") or {}
                return [self.of(items, (*path, index)) for index in range(self.item_count(schema))]
            case _:
                return self.of_scalar(schema, path)

    def of_object(self, schema: Object, path: Path = ()) -> Object:
        made: Object = {}
        for name in self.field_names(schema, path):
            made[name] = self.of(get_in(schema, "properties", name) or {}, (*path, name))
        return made

    def of_scalar(self, schema: Object, path: Path) -> object:
        match schema.get("type"):
            case "integer" | "number":
                return schema.get("minimum", min(1, schema.get("maximum", 1)))
            case "boolean":
                return False
            case _:
                return "a" * max(1, schema.get("minLength", 1))

    def ready_values(self, schema: Object, path: Path) -> list[object]:
        """Return the values that need not be built, with the best one first."""
        if "default" in schema:
            return [schema["default"]]
        return list(schema.get("enum") or ())

    def field_names(self, schema: Object, path: Path) -> list[str]:
        return list(schema.get("required") or ())

    def item_count(self, schema: Object) -> int:
        """Return 0 or 1. A list that needs more items stays too short, because they might have to differ."""
        return 1 if schema.get("minItems") else 0
