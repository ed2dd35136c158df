"""Pure: annotations that hold a numeric field of an API version that is no longer served."""

import re

from kubette.apimachinery import go_values, k8s, meta, status, validation


def number(obj: k8s.KubeObject, name: str) -> int:
    """Return the annotation's number. It is 0 if the annotation is absent or malformed."""
    text = meta.annotations(obj).get(name, "0")
    return 0 if _problem(text) else int(text)


def check(obj: k8s.KubeObject, old: k8s.KubeObject, name: str, preface: str = "") -> None:
    """Raise BadRequest if the annotation has a new value that is no number. Upstream cannot decode such an object."""
    text = meta.annotations(obj).get(name)
    if text is not None and text != meta.annotations(old).get(name) and (problem := _problem(text)):
        why = f"{preface}strconv.ParseInt: parsing {go_values.quoted(text)}: {problem}"
        raise status.bad_request(validation.cannot_be_handled(obj.get("kind", ""), "v1", why))


def _problem(text: str) -> str:
    if not re.fullmatch("[-+]?[0-9]+", text):
        return "invalid syntax"
    # Python refuses to convert thousands of digits.
    return "" if len(text) < 100 and -(2**63) <= int(text) < 2**63 else "value out of range"
