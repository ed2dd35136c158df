"""Pure: the tolerable problems of the flags that all components of Kubernetes check alike."""

import math
from collections.abc import Iterator

from kubette.component_base import feature_gates
from kubette.component_base.cli import flags

_METRICS_ERROR_NAMES_FIELD_SINCE_MINOR = 36
_POSITIVE = 1e-9  # That is Go's shortest duration.
_AT_LEAST_ONE = "{flag} must not be less than 1, but got {value}"
_NOT_NEGATIVE = "must be greater than or equal to 0"
# The lowest value of a flag, with upstream's error.
_MINIMA = {
    "attach-detach-reconcile-sync-period": (
        1,
        "duration time must be greater than one second as set via command line option reconcile-sync-loop-period",
    ),
    "concurrent-device-taint-eviction-syncs": (1, "{flag} must be greater than zero, got {value}"),
    "concurrent-ephemeralvolume-syncs": (1, "{flag} must be greater than 0, but got {value}"),
    "concurrent-eviction-request-syncs": (1, _AT_LEAST_ONE),
    "concurrent-imperative-eviction-responder-syncs": (1, _AT_LEAST_ONE),
    "concurrent-resourceclaim-syncs": (1, "{flag} must be larger than 0, got {value}"),
    "config-sync-period": (_POSITIVE, 'configSyncPeriod: Invalid value: "{value}": must be greater than 0'),
    "conntrack-max-per-core": (0, f"conntrack.maxPerCore: Invalid value: {{value}}: {_NOT_NEGATIVE}"),
    "conntrack-min": (0, f"conntrack.min: Invalid value: {{value}}: {_NOT_NEGATIVE}"),
    "livez-grace-period": (0, "--{flag} can not be a negative value"),
    "log-flush-frequency": (_POSITIVE, 'flushFrequency: Invalid value: "{value}": Must be greater than zero'),
    "max-endpoints-per-slice": (1, _AT_LEAST_ONE),
    "min-request-timeout": (0, "--{flag} can not be negative value"),
    "mirroring-max-endpoints-per-subset": (1, _AT_LEAST_ONE),
    "storage-initialization-timeout": (0, "--{flag} can not be negative value"),
}
_MAXIMA = {
    "concurrent-service-endpoint-syncs": 50,
    "max-endpoints-per-slice": 1000,
    "mirroring-concurrent-service-endpoint-syncs": 50,
    "mirroring-max-endpoints-per-subset": 1000,
}


def tolerable_problems(options: flags.Options, release: str) -> Iterator[str]:
    yield from feature_gates.unmet_dependencies(release, getattr(options, "feature_gates", {}))
    shown = getattr(options, "show_hidden_metrics_for_version", None)
    yield from _hidden_metrics(shown, int(release.split(".")[1]), "metrics.")
    for flag in sorted(options.changed & (_MINIMA.keys() | _MAXIMA.keys())):
        yield from _out_of_range(flag, getattr(options, flag.replace("-", "_")))


def _out_of_range(flag: str, value: float) -> Iterator[str]:
    lowest, error = _MINIMA.get(flag, (-math.inf, ""))
    if value < lowest:
        yield error.format(flag=flag, value=flags.format_duration(value) if isinstance(value, float) else value)
    if value > _MAXIMA.get(flag, math.inf):
        yield f"{flag} must not be more than {_MAXIMA[flag]}, but got {value}"


def hidden_metrics_field(shown: str | None, minor: int) -> Iterator[str]:
    """Check the field `showHiddenMetricsForVersion` of a configuration file."""
    return _hidden_metrics(shown, minor, "invalid showHiddenMetricsForVersion: ")


def _hidden_metrics(shown: str | None, minor: int, prefix: str) -> Iterator[str]:
    """Check the release whose hidden metrics are to be shown. Every upgrade outdates that setting."""
    previous = f"1.{minor - 1}"
    if not shown or shown == previous:
        return
    rule = f"must be omitted or have the value '{previous}'"
    if minor < _METRICS_ERROR_NAMES_FIELD_SINCE_MINOR:
        yield f"--show-hidden-metrics-for-version {rule}. Only the previous minor version is allowed"
    else:
        field = f"{prefix}showHiddenMetricsForVersion"
        yield f'{field}: Invalid value: "{shown}": {rule}; only the previous minor version is allowed'
