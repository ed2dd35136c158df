"""Pure: kubeadm's timeouts (upstream: the Timeouts of kubeadm.k8s.io/v1beta4)."""

from collections.abc import Mapping

from kubette.component_base.cli import flags
from kubette.kubeadm.configuration.config import ConfigError

DEFAULTS = {
    "controlPlaneComponentHealthCheck": "4m0s",
    "discovery": "5m0s",
    "etcdAPICall": "2m0s",
    "kubeletHealthCheck": "4m0s",
    "kubernetesAPICall": "1m0s",
    "tlsBootstrap": "5m0s",
    "upgradeManifests": "5m0s",
}


def seconds(wanted: Mapping[str, str] | None = None) -> dict[str, float]:
    """Return every timeout in seconds, from `wanted` or else from the defaults. Raises ConfigError."""
    found = {}
    for name, default in DEFAULTS.items():
        text = (wanted or {}).get(name) or default
        try:
            found[name] = flags.parse_duration(text)
        except ValueError:
            found[name] = -1.0
        if found[name] < 0:
            raise ConfigError(f'timeouts.{name}: Invalid value: "{text}": the value must be a positive duration')
    return found


def text(wait_s: float) -> str:
    """Format whole seconds as Go does, such as `4m0s`."""
    return flags.format_duration(int(wait_s))
