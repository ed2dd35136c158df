"""Pure: annotations that hold a numeric field of an API version that is no longer served."""

from kubette.apimachinery import k8s, meta, status, validation
from kubette.stdx import go_integers


def number(obj: k8s.KubeObject, name: str) -> int:
    """Return the annotation's number. It is 0 if the annotation is absent or malformed."""
    return go_integers.int_or_none(meta.annotations(obj).get(name, "0")) or 0


def check(obj: k8s.KubeObject, old: k8s.KubeObject, name: str, preface: str = "") -> None:
    """Raise BadRequest if the annotation has a new value that is no number. Upstream cannot decode such an object."""
    text = meta.annotations(obj).get(name)
    if text is None or text == meta.annotations(old).get(name):
        return
    try:
        go_integers.parse_int(text)
    except ValueError as error:
        raise status.bad_request(validation.cannot_be_handled(obj.get("kind", ""), "v1", f"{preface}{error}")) from None
