"""Pure: which KubeProxyConfigurations are refused, in upstream's words (pkg/proxy/apis/config/validation)."""

import json
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from kubette.api import changes
from kubette.component_base.cli import addresses, flags, shared_checks
from kubette.component_base.feature_gates import FeatureGates
from kubette.program_options.kube_proxy.node_port_addresses import KEYWORDS, PRIMARY
from kubette.stdx import go_addresses, ip_family
from kubette.stdx.mappings import get_in

_CONNTRACK = "KubeProxyLinuxConfiguration.KubeProxyConntrackConfiguration"
# Before 1.38, an error names a field as Go's internal types do. Most only differ by a capital letter.
_GO_PATHS = {
    "clientConnection.burst": "ClientConnection.Burst",
    "clusterCIDR": "DetectLocalConfiguration.ClusterCIDRs",
    "conntrack.maxPerCore": f"{_CONNTRACK}.MaxPerCore",
    "conntrack.min": f"{_CONNTRACK}.Min",
    "detectLocal.bridgeInterface": "DetectLocalConfiguration.InterfaceName",
    "detectLocal.interfaceNamePrefix": "DetectLocalConfiguration.InterfacePrefix",
    "iptables.masqueradeBit": "KubeProxyIPTablesConfiguration.MasqueradeBit",
    "mode": "Mode.ProxyMode",
    "nftables.masqueradeBit": "KubeProxyNFTablesConfiguration.MasqueradeBit",
    "oomScoreAdj": "KubeProxyLinuxConfiguration.OOMScoreAdj",
}
_INTERFACE_FIELDS = {"BridgeInterface": "bridgeInterface", "InterfaceNamePrefix": "interfaceNamePrefix"}
_ONE_OR_PAIR = "must be a either a single CIDR or dual-stack pair of CIDRs (e.g. [10.100.0.0/16, fde4:8dba:82e1::/48]"
_NOT_NEGATIVE = "must be greater than or equal to 0"


class Validator:
    """Words the problems of a configuration as one release does."""

    def __init__(self, minor: int) -> None:
        self._minor = minor
        self._has_public_names = changes.PROXY_ERRORS_NAME_PUBLIC_FIELDS.is_in(minor)

    def numbers(self, document: Mapping[str, Any], mode: str) -> Iterator[str]:
        for section in ("iptables", "nftables") if mode == "nftables" else ("iptables",):
            bit = get_in(document, section, "masqueradeBit") or 0
            if not 0 <= bit <= 31:
                yield self._invalid(f"{section}.masqueradeBit", bit, "must be within the range [0, 31]")
        for section, name in (("conntrack", "maxPerCore"), ("conntrack", "min"), ("clientConnection", "burst")):
            if (number := get_in(document, section, name) or 0) < 0:
                yield self._invalid(f"{section}.{name}", number, _NOT_NEGATIVE)
        if not -1000 <= (document.get("oomScoreAdj") or 0) <= 1000:
            yield self._invalid("oomScoreAdj", document["oomScoreAdj"], "must be within the range [-1000, 1000]")

    def mode(self, mode: str, features: FeatureGates) -> Iterator[str]:
        modes = ["iptables", "ipvs", "nftables", "userspace"]
        if changes.IPVS_HAS_END_DATE.is_in(self._minor) and not features["KubeProxyIPVS"]:
            modes.remove("ipvs")
        if mode and mode not in modes:
            yield self._unknown_mode(mode, modes)

    def gated_mode(self, mode: str, has_nftables: bool) -> Iterator[str]:
        if mode == "nftables" and not has_nftables:
            yield self._unknown_mode(mode, ["iptables", "ipvs"])

    def _unknown_mode(self, mode: str, modes: list[str]) -> str:
        rule = f"must be {', '.join(modes)} or blank (blank means the best-available proxy [currently iptables])"
        return self._invalid("mode", mode, rule)

    def later_keywords(self, wanted: Sequence[str]) -> Iterator[str]:
        if PRIMARY in wanted and not changes.NFTABLES_SERVES_PRIMARY_ADDRESS.is_in(self._minor):
            yield self._invalid(f"nodePortAddresses[{wanted.index(PRIMARY)}]", PRIMARY, "must be a valid CIDR")

    def hidden_metrics(self, shown: str | None) -> Iterator[str]:
        for error in shared_checks.hidden_metrics_field(shown, self._minor):
            yield self._invalid("showHiddenMetricsForVersion", shown, error)

    def sync_periods(self, mode: str, min_sync_s: float, sync_s: float) -> Iterator[str]:
        if min_sync_s <= sync_s:
            return
        section = ""
        if self._has_public_names:
            section = "nftables." if mode == "nftables" else "iptables."
        rule = f"must be greater than or equal to {self._path(f'{section}minSyncPeriod')}"
        yield self._invalid(f"{section}syncPeriod", flags.format_duration(min_sync_s), rule)

    def bind_address(self, address: str) -> Iterator[str]:
        if address and not addresses.ip(address):
            yield self._invalid("bindAddress", address, "not a valid textual representation of an IP address")

    def listener(self, field: str, address: str) -> Iterator[str]:
        try:
            host, port = go_addresses.split_host_port(address)
        except ValueError:
            yield self._invalid(field, address, "must be IP:port")
            return
        if not addresses.ip(host):
            yield self._invalid(field, host, "must be a valid IP")
        if not addresses.is_port(port):
            yield self._invalid(field, port, "must be a valid port")

    def node_port_addresses(self, wanted: Sequence[str]) -> Iterator[str]:
        has_keywords = changes.HAS_NODE_PORT_KEYWORDS.is_in(self._minor)
        for index, each in enumerate(wanted):
            field = f"nodePortAddresses[{index}]"
            if has_keywords and each in KEYWORDS:
                if each in wanted[:index]:
                    yield f'{self._path(field)}: Duplicate value: "{each}"'
            elif each == PRIMARY:
                if len(wanted) > 1:
                    yield self._invalid(field, each, "can't use both 'primary' and CIDRs")
                return
            elif not addresses.cidr(each):
                keywords = " or one of the keywords 'primary', 'localhost', 'all'" if has_keywords else ""
                yield self._invalid(field, each, f"must be a valid CIDR{keywords}")

    def local_traffic(self, document: Mapping[str, Any], ranges: Sequence[str]) -> Iterator[str]:
        """Check the settings by which kube-proxy tells the traffic of pods from other traffic."""
        name = _INTERFACE_FIELDS.get(document.get("detectLocalMode") or "")
        if name and not get_in(document, "detectLocal", name):
            yield self._invalid(f"detectLocal.{name}", "", "must not be empty")
        wrong = [index for index, text in enumerate(ranges) if not addresses.cidr(text)]
        if len(ranges) > 2 or (not wrong and len(set(map(ip_family.of, ranges))) < len(ranges)):
            yield self._invalid("clusterCIDR", ranges, _ONE_OR_PAIR)
            return
        for index in wrong:
            if self._has_public_names:
                rule = 'must be a comma-delimited list of CIDR blocks (e.g. "10.100.0.0/16,fde4:8dba:82e1::/48")'
                yield self._invalid("clusterCIDR", ranges[index], rule)
            else:
                rule = "must be a valid CIDR block (e.g. 10.100.0.0/16 or fde4:8dba:82e1::/48)"
                yield self._invalid(f"{_GO_PATHS['clusterCIDR']}[{index}]", ranges[index], rule)

    def _invalid(self, field: str, value: object, rule: str) -> str:
        shown = json.dumps(value, separators=(",", ":"), ensure_ascii=False)
        return f"{self._path(field)}: Invalid value: {shown}: {rule}"

    def _path(self, field: str) -> str:
        if self._has_public_names:
            return field
        return f"KubeProxyConfiguration.{_GO_PATHS.get(field) or field[0].upper() + field[1:]}"
