"""Pure: validates a configuration and fills in all its defaults (upstream: app/util/config/common.go)."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

from kubette.api.releases import Release
from kubette.kubeadm.configuration import config, documents, joining, timeouts, validation
from kubette.kubeadm.configuration.config import ConfigError
from kubette.kubeadm.configuration.documents import Documents
from kubette.kubeadm.configuration.parts import APIEndpoint
from kubette.stdx import mappings

_UPGRADE_SINCE_MINOR = 36  # Earlier releases drop an UpgradeConfiguration without a word.


@dataclass(frozen=True, slots=True)
class Machine:
    """The defaults that depend on the machine on which a configuration is read."""

    name: str
    address: Callable[[str], str]  # Returns the address to advertise, given the configured one.
    new_token: Callable[[], str]


def complete(loaded: Documents, own: Release, machine: Machine) -> list[dict[str, Any]]:
    """Return the documents with their defaults. Raises ConfigError for an invalid or unknown document."""
    by_kind = loaded.by_kind
    found = []
    if loaded.unknown:
        raise ConfigError(documents.unknown_apis(loaded.unknown))
    if "InitConfiguration" in by_kind or "ClusterConfiguration" in by_kind:
        found += [_init(by_kind.get("InitConfiguration") or {}, own, machine), loaded.cluster(own).to_dict()]
    if "JoinConfiguration" in by_kind:
        found.append(_join(by_kind["JoinConfiguration"], machine))
    if "ResetConfiguration" in by_kind:
        found.append(_over(documents.reset_defaults()[0], by_kind["ResetConfiguration"]))
    if "UpgradeConfiguration" in by_kind and own.minor >= _UPGRADE_SINCE_MINOR:
        found.append(_over(documents.upgrade_defaults(own.minor)[0], by_kind["UpgradeConfiguration"]))
    for document in found:
        timeouts.seconds(document.get("timeouts"))
    return found


def _over(defaults: Mapping[str, Any], wanted: Mapping[str, Any] | None) -> dict[str, Any]:
    """Merge `wanted` over the defaults. A null field counts as missing."""
    return mappings.merged(defaults, {name: value for name, value in (wanted or {}).items() if value is not None})


def _init(wanted: dict[str, Any], own: Release, machine: Machine) -> dict[str, Any]:
    defaults = documents.init_defaults(str(own))[0]
    (usual,) = defaults["bootstrapTokens"]
    found = _over(defaults, wanted)
    found["localAPIEndpoint"] = _endpoint(wanted.get("localAPIEndpoint"), machine)
    found["nodeRegistration"] = _registration(wanted.get("nodeRegistration"), machine, is_control_plane=True)
    found["bootstrapTokens"] = []
    for wish in wanted.get("bootstrapTokens") or [{}]:
        token = _over(usual | {"token": wish.get("token") or machine.new_token()}, wish)
        config.parse_token(token["token"])
        if "expires" in token and "ttl" not in wish:
            del token["ttl"]
        found["bootstrapTokens"].append(token)
    return found


def _join(wanted: dict[str, Any], machine: Machine) -> dict[str, Any]:
    _, token = joining.discovery(wanted)
    defaults = documents.join_defaults(machine.name)[0]
    defaults["discovery"] = {"tlsBootstrapToken": token} if token else {}
    found = _over(defaults, wanted)
    is_control_plane = wanted.get("controlPlane") is not None
    found["nodeRegistration"] = _registration(wanted.get("nodeRegistration"), machine, is_control_plane)
    if is_control_plane:
        found["controlPlane"]["localAPIEndpoint"] = _endpoint(wanted["controlPlane"].get("localAPIEndpoint"), machine)
    return found


def _endpoint(wanted: APIEndpoint | None, machine: Machine) -> APIEndpoint:
    found: APIEndpoint = {**(wanted or {})}
    found["bindPort"] = found.get("bindPort") or config.API_PORT
    found["advertiseAddress"] = machine.address(found.get("advertiseAddress") or "")
    config.refuse(validation.port("localAPIEndpoint.bindPort", found["bindPort"]))
    return found


def _registration(wanted: dict[str, object] | None, machine: Machine, is_control_plane: bool) -> dict[str, object]:
    found = _over(documents.registration(machine.name), wanted)
    if found["taints"] is None and is_control_plane:
        found["taints"] = [dict(config.CONTROL_PLANE_TAINT)]
    config.refuse(validation.node_registration(found["name"], found["criSocket"]))
    return found
