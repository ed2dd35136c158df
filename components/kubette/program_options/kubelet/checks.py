"""Combines the kubelet's flags with its file, and checks what `config_validation.py` does not."""

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from kubette.apimachinery import names
from kubette.apimachinery.objects import Object
from kubette.component_base import feature_gates
from kubette.component_base.cli import flags
from kubette.program_options.kubelet import config_fields
from kubette.program_options.kubelet.options import Options
from kubette.stdx import mappings
from kubette.stdx.mappings import get_in

_KUBELET_LABELS = {
    "beta.kubernetes.io/arch", "beta.kubernetes.io/instance-type", "beta.kubernetes.io/os",
    "failure-domain.beta.kubernetes.io/region", "failure-domain.beta.kubernetes.io/zone", "kubernetes.io/arch",
    "kubernetes.io/hostname", "kubernetes.io/os", "node.kubernetes.io/instance-type", "topology.kubernetes.io/region",
    "topology.kubernetes.io/zone",
}  # fmt: skip
_KUBELET_LABEL_PREFIXES = ("kubelet.kubernetes.io", "node.kubernetes.io")


class Gates(NamedTuple):
    """The gates of a kubelet's file. `features` has those that can be set."""

    features: feature_gates.FeatureGates
    problems: list[str]
    tolerable_problems: list[str]


def gates(wanted: Mapping[str, bool], release: str) -> Gates:
    """Check the gates. The kubelet could run without a gate of another release, or one that it cannot switch."""
    errors = feature_gates.problems("kubelet", release, wanted)
    usable = {name: value for name, value in wanted.items() if name not in errors}
    unknown = [error for name, error in errors.items() if name not in feature_gates.table()]
    tolerable = [error for name, error in errors.items() if name in feature_gates.table()]
    tolerable += feature_gates.unmet_dependencies(release, usable)
    return Gates(feature_gates.FeatureGates(release, usable), unknown, tolerable)


def with_flags(document: Object, options: Options, minor: int) -> Object:
    """Return the document with its fields overridden by the flags that were given."""
    if document.get("port") == 0:
        document = _without(document, ("port",))  # In a file, 0 stands for the default. As a flag, it is refused.
    for path, one in config_fields.flags_of(minor):
        if one.flag not in options.changed:
            continue
        value = getattr(options, one.flag.replace("-", "_"))
        for name in reversed(path):
            value = {
                name: flags.format_duration(value) if one.kind == config_fields.DURATION and name == path[-1] else value
            }
        # Feature gates are merged with the file's. Every other flag replaces the file's value.
        inner = document if one.flag == "feature-gates" else _without(document, path)
        document = mappings.merged(inner, value)
    return document


def _without(document: Object, path: tuple[str, ...]) -> Object:
    name, *rest = path
    if name not in document:
        return document
    if not rest:
        return {key: value for key, value in document.items() if key != name}
    return {**document, name: _without(document[name], tuple(rest))}


def late_problems(options: Options, document: Object) -> Iterator[str]:
    """Yield the errors that upstream finds apart from the validation of the file."""
    unknown = []
    for label in options.node_labels:
        domain = label.partition("/")[0] if "/" in label else ""
        reserved = domain == "kubernetes.io" or domain.endswith((".kubernetes.io", ".k8s.io")) or domain == "k8s.io"
        own = label in _KUBELET_LABELS or any(domain == p or domain.endswith(f".{p}") for p in _KUBELET_LABEL_PREFIXES)
        if reserved and not own:
            unknown.append(label)
    if unknown:
        yield (
            "failed to validate kubelet flags: "
            f"unknown 'kubernetes.io' or 'k8s.io' labels specified with --node-labels: [{' '.join(sorted(unknown))}]\n"
            "--node-labels in the 'kubernetes.io' namespace must begin with an allowed prefix "
            f"({', '.join(_KUBELET_LABEL_PREFIXES)}) or be in the specifically allowed set "
            f"({', '.join(sorted(_KUBELET_LABELS))})"
        )
    faults = [(key, names.qualified_name(key)) for key in options.node_labels]
    faults += [(value, names.label_value(value)) for value in options.node_labels.values()]
    if invalid := [f"'{text}' - {', '.join(reasons)}" for text, reasons in faults if reasons]:
        yield f"failed to validate kubelet flags: invalid node labels: {'; '.join(invalid)}"
    mode = get_in(document, "authorization", "mode") or "Webhook"
    if mode not in ("AlwaysAllow", "Webhook"):
        yield f"failed to run Kubelet: unknown authorization mode {mode}"
