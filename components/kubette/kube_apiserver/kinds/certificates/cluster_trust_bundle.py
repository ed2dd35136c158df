"""Pure: trust bundles: the certificates of CAs, for everybody to read.

A signer's bundle has the signer's name in its own name.
"""

from kubette.api.changes import Change
from kubette.api.kinds import Kind
from kubette.api.validation.rules import (
    bytes_at_most,
    optional,
    struct,
)
from kubette.api.validation.signers import signer_name
from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, k8s, names, object_meta
from kubette.apimachinery.field_errors import Errors
from kubette.component_base.crypto.go_x509 import certificates
from kubette.component_base.feature_gates import FeatureGates
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.strategy import Strategy
from kubette.stdx import go_pem
from kubette.stdx.mappings import get_in

_HAS_GENERATION = Change(38)
_BYTES_MAX = 1024 * 1024


class ClusterTrustBundleStrategy(Strategy[k8s.ClusterTrustBundle]):
    rechecks_name = False
    allow_unconditional_update = False
    selectable = ("spec.signerName",)
    printer_columns = cells.columns("Name", "SignerName")

    def __init__(self, kind: Kind, minor: int, features: FeatureGates | None = None) -> None:
        super().__init__(kind, minor, features)
        self.has_generation = _HAS_GENERATION.is_in(minor)

    def validate_metadata(self, obj: k8s.ClusterTrustBundle) -> Errors:
        return object_meta.validate(
            obj, False, lambda name: _name_problems(name, _signer(obj))
        ) + object_meta.unqualified_finalizers(obj)

    def validate_spec(self, obj: k8s.ClusterTrustBundle) -> Errors:
        return Field(obj)["spec"].check(struct(signerName=optional(signer_name), trustBundle=_bundle))

    def validate_change(self, obj: k8s.ClusterTrustBundle, old: k8s.ClusterTrustBundle) -> Errors:
        errors = object_meta.generated_name(obj, lambda name: _name_problems(name, _signer(obj)))
        if _signer(obj) == _signer(old):
            return errors + self.validate_spec(obj)
        errors += Field(obj)["metadata"]["name"].text(lambda name: _name_problems(name, _signer(obj)))
        errors += self.validate_spec(obj)
        return errors + Field(obj)["spec"]["signerName"].otherwise("").invalid(field_errors.IMMUTABLE)

    def cells(self, obj: k8s.ClusterTrustBundle, now: float) -> list[object]:
        return [cells.name(obj), _signer(obj) or "<none>"]


def _signer(obj: k8s.ClusterTrustBundle) -> str:
    return get_in(obj, "spec", "signerName", default="")


def _name_problems(name: str, signer: str) -> list[str]:
    prefix = signer.replace("/", ":") + ":" if signer else ""
    if not signer and ":" in name:
        return ['ClusterTrustBundle without signer name must not have ":" in its name']
    if not name.startswith(prefix):
        return [f"ClusterTrustBundle for signerName {signer} must be named with prefix {prefix}"]
    return names.dns1123_subdomain(name.removeprefix(prefix))


def _bundle(bundle: str | None, path: str) -> Errors:
    return bytes_at_most(_BYTES_MAX)(bundle, path) or [
        field_errors.invalid(path, "<value omitted>", why) for why in _problems(bundle or "")
    ]


def _problems(bundle: str) -> list[str]:
    blocks = list(go_pem.blocks(bundle.encode()))
    if not blocks:
        return ["at least one trust anchor must be provided"]
    places: dict[bytes, list[str]] = {}
    for index, block in enumerate(blocks):
        places.setdefault(block.content, []).append(str(index))
    wrong = [f"entry {index} {why}" for index, block in enumerate(blocks) if (why := _why_no_anchor(block))]
    return wrong or [
        f"duplicate trust anchor (indices [{' '.join(found)}])" for found in places.values() if len(found) > 1
    ]


def _why_no_anchor(block: go_pem.Block) -> str:
    if block.type != certificates.PEM_TYPE:
        return f"has bad block type: {block.type}"
    if block.has_headers:
        return "has PEM block headers"
    try:
        return "" if certificates.parse(block.content).is_ca else "does not have the CA bit set"
    except ValueError:
        return "does not parse as X.509"
