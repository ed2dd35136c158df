"""Pure: recognises an update that would change only its manager's time (upstream's `fieldmanager/equality.go`).

The field manager runs before defaults, admission and the strategy. So it takes `cpu: 1` for a change of the stored
`cpu: "1"`, and renews the manager's time. Only the finished object shows that there is nothing to write.
"""

from kubette.apimachinery import as_encoded
from kubette.apimachinery.objects import Object
from kubette.apimachinery.zero_values import Layout
from kubette.kube_apiserver.custom_schemas import keywords


def is_unchanged(new: Object, old: Object, layout: Layout) -> bool:
    """Return whether two objects are equal apart from their managers' times.

    As upstream, a new time does count if it changes the order of the managers.
    """
    if new["metadata"].get("generation") != old["metadata"].get("generation"):
        return False
    # Most updates are told apart here, at the first field that differs.
    if not as_encoded.same(new | {"metadata": old["metadata"]}, old, layout):
        return False
    new = _without_times(new)
    old = _without_times(old)
    if new["metadata"] != old["metadata"]:
        return False
    if new != old:
        new = as_encoded.filled(new, layout)
        old = as_encoded.filled(old, layout)
    # Python takes `true` for 1, so the encodings have the last word.
    return keywords.canonical(new) == keywords.canonical(old)


def _without_times(obj: Object) -> Object:
    entries = [entry | {"time": None} for entry in obj["metadata"].get("managedFields") or ()]
    return obj | {"metadata": obj["metadata"] | {"managedFields": entries}}
