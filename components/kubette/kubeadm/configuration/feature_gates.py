"""Pure: lists kubeadm's feature gates up to 1.38, and the values that they may have (upstream: app/features).

Setting a gate to its default changes nothing. PublicKeysECDSA is the older spelling of `encryptionAlgorithm:
ECDSA-P256`. Two gates about the order of etcd's and the add-ons' steps accept only their default, because this kubeadm
implements only that.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from kubette.api import changes
from kubette.component_base.cli import flags
from kubette.component_base.upstream import support


@dataclass(frozen=True, slots=True)
class Gate:
    """A feature gate. Each stage has its first minor, its maturity and its default. `until` is the last minor."""

    stages: tuple[tuple[int, str, bool], ...]
    until: int = 99

    def at(self, minor: int) -> tuple[str, bool] | None:
        """Return the gate's maturity and default in a minor, or None if it does not exist there."""
        reached = [stage[1:] for stage in self.stages if stage[0] <= minor <= self.until]
        return reached[-1] if reached else None


ECDSA = "PublicKeysECDSA"
LOCAL_KUBELET = "ControlPlaneKubeletLocalMode"
ROOTLESS = "RootlessControlPlane"
LOCAL_SOCKET = "NodeLocalCRISocket"
WAIT_FOR_ALL = "WaitForAllControlPlaneComponents"
REFUSAL = "this feature cannot be switched"
_BOTH_WAYS = {ECDSA, LOCAL_KUBELET, LOCAL_SOCKET, ROOTLESS, WAIT_FOR_ALL}
GATES = {
    LOCAL_KUBELET: Gate(((31, "ALPHA", False), (33, "BETA", True), (35, "", True)), until=35),
    "EtcdLearnerMode": Gate(((27, "ALPHA", False), (29, "BETA", True), (32, "", True)), until=32),
    LOCAL_SOCKET: Gate(((32, "ALPHA", False), (34, "BETA", True), (36, "", True)), until=36),
    ECDSA: Gate(((30, "DEPRECATED", False),), until=36),
    ROOTLESS: Gate(((22, "ALPHA", False),)),
    "UpgradeAddonsBeforeControlPlane": Gate(((28, "DEPRECATED", False),), until=30),
    WAIT_FOR_ALL: Gate(((30, "ALPHA", False), (33, "BETA", True), (34, "", True)), until=34),
}
_ADVICE = {
    ECDSA: "The PublicKeysECDSA feature gate is deprecated and will be removed when v1beta3 is removed. "
    "v1beta4 supports a new option 'ClusterConfiguration.EncryptionAlgorithm'.",
}


def is_on(name: str, wanted: Mapping[str, bool], minor: int) -> bool:
    """Return a gate's value. A gate that has been removed keeps its last default."""
    gate = GATES[name]
    if known := gate.at(minor):
        return wanted.get(name, known[1])
    return minor > gate.until and gate.stages[-1][2]


def is_removed(name: str, minor: int) -> bool:
    return name in GATES and minor > GATES[name].until


def fixed() -> list[str]:
    """Return the gates that may be set to their default only."""
    return sorted(set(GATES) - _BOTH_WAYS)


def explained(minor: int) -> str:
    """Return what --help says of --feature-gates."""
    options = [
        f"{name}=true|false ({f'{found[0]} - ' if found[0] else ''}default={str(found[1]).lower()})"
        for name, gate in sorted(GATES.items())
        if (found := gate.at(minor))
    ]
    return "\n".join(("Turn features on or off, as in Name=true,Other=false. This release has these gates:", *options))


def parse(text: str, minor: int) -> dict[str, bool]:
    """Parse the value of --feature-gates. Raises ValueError with upstream's message."""
    found = {}
    for part in filter(None, text.split(",")):
        name, separator, value = (word.strip() for word in part.partition("="))
        if not separator:
            raise ValueError(f"missing bool value for feature-gate key:{part}")
        if name not in GATES or GATES[name].at(minor) is None:
            raise ValueError(f"unrecognized feature-gate key: {name}")
        try:
            found[name] = flags.parse_bool(value)
        except ValueError:
            raise ValueError(f"invalid value {value} for feature-gate key: {name}, use true|false instead") from None
    return found


def outdated(wanted: Mapping[str, bool], minor: int) -> Iterator[str]:
    """Yield an upgrade's warnings about the cluster's unknown or deprecated gates."""
    for name in sorted(wanted):
        if name not in GATES or GATES[name].at(minor) is None:
            yield f"Unknown feature gate flag: {name}"
        elif name in _ADVICE:
            yield _ADVICE[name]


def _shown(wanted: Mapping[str, bool], minor: int) -> str:
    """Return the gates as an error shows them."""
    pairs = [f'"{name}":{str(value).lower()}' for name, value in sorted(wanted.items())]
    if changes.SHOWS_GATES_AS_JSON.is_in(minor):
        return f"{{{','.join(pairs)}}}"
    return f"map[string]bool{{{', '.join(pairs)}}}"


def problems(wanted: Mapping[str, bool], minor: int) -> Iterator[str]:
    """Yield an error for each gate that is unknown or cannot have its value."""
    for name, value in sorted(wanted.items()):
        known = GATES[name].at(minor) if name in GATES else None
        if known is None:
            yield f"featureGates: Invalid value: {_shown(wanted, minor)}: {name} is not a valid feature name."
        elif value != known[1] and name not in _BOTH_WAYS:
            yield (
                f'featureGates.{name}: Unsupported value: "{str(value).lower()}": supported values: '
                f'"{str(known[1]).lower()}" (it is {support.refusal(REFUSAL)})'
            )
