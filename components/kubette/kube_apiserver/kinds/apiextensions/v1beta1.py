"""Pure: a definition as upstream keeps it in etcd to this day, although it no longer serves that version."""

from kubette.apimachinery.objects import Object

API_VERSION = "apiextensions.k8s.io/v1beta1"
# The fields that v1beta1 shares among all versions, and their names within a version.
_SHARED = {
    "validation": "schema",
    **{name: name for name in ("subresources", "additionalPrinterColumns", "selectableFields")},
}
_OF_WEBHOOK = {"webhookClientConfig": "clientConfig", "conversionReviewVersions": "conversionReviewVersions"}


def to_v1(crd: Object) -> Object:
    before = crd["spec"]
    spec = {name: before[name] for name in ("group", "names", "scope")}
    versions = before.get("versions") or [{"name": before["version"], "served": True, "storage": True}]
    spec["versions"] = [version | _picked(before, _SHARED) for version in versions]
    for version in spec["versions"]:
        if columns := version.get("additionalPrinterColumns"):
            version["additionalPrinterColumns"] = [_column(one) for one in columns]
    conversion = before.get("conversion", {})
    spec["conversion"] = {"strategy": conversion.get("strategy", "None")}
    if webhook := _picked(conversion, _OF_WEBHOOK):
        spec["conversion"]["webhook"] = {"conversionReviewVersions": ["v1beta1"], **webhook}
    if before.get("preserveUnknownFields", True):
        spec["preserveUnknownFields"] = True
    return {**crd, "apiVersion": "apiextensions.k8s.io/v1", "spec": spec}


def _column(old: Object) -> Object:
    return {name.replace("JSON", "json"): value for name, value in old.items()}


def _picked(holder: Object, names: dict[str, str]) -> Object:
    return {new: holder[old] for old, new in names.items() if old in holder}
