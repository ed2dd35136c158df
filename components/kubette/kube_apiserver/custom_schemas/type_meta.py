"""Pure: checks a custom resource's apiVersion and kind, which are required because no Go struct implies them."""

from kubette.api.kinds import Kind
from kubette.apimachinery import field_errors, status
from kubette.apimachinery.objects import Object


def check_sent(obj: Object, kind: Kind) -> None:
    """Check the apiVersion and the kind that a client has sent. Raises BadRequest or Invalid."""
    if (given := obj.get("apiVersion") or "") != kind.api_version:
        raise status.bad_request(
            f"the API version in the data ({given}) does not match the expected API version ({kind.api_version})"
        )
    check(obj, kind)


def check(obj: Object, kind: Kind) -> None:
    """Check that an object has the apiVersion and the kind of its resource. Raises Invalid."""
    wanted = {"kind": kind.kind, "apiVersion": kind.api_version}
    if errors := [
        field_errors.invalid(name, obj.get(name, ""), f"must be {value}")
        for name, value in wanted.items()
        if obj.get(name) != value
    ]:
        metadata = obj.get("metadata")
        group = str(obj.get("apiVersion", kind.api_version)).rpartition("/")[0]
        name = str(metadata.get("name", "")) if isinstance(metadata, dict) else ""
        raise status.invalid(f"{obj.get('kind', kind.kind)}.{group}".rstrip("."), name, errors)
