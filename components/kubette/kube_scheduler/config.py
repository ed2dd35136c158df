"""Reads the KubeSchedulerConfiguration (kubescheduler.config.k8s.io/v1)."""

import json
from dataclasses import dataclass

from kubette.api import changes, releases
from kubette.apimachinery.objects import Object
from kubette.component_base import feature_gates, logs, version
from kubette.component_base.cli.flags import format_duration
from kubette.component_base.configuration import config_file
from kubette.component_base.configuration.config_file import ConfigFileError
from kubette.component_base.configuration.config_shape import ShapeError, decode
from kubette.component_base.run import StartupError
from kubette.kube_scheduler import config_fields, own_plugins, profiles, queue
from kubette.kube_scheduler.plugins.node_resources import RATIO
from kubette.program_options.kube_scheduler.options import Options

log = logs.logger(__name__)

API_VERSION = "kubescheduler.config.k8s.io/v1"

# Field of the configuration file -> option it sets.
_LEADER_ELECTION = {
    "leaderElect": "leader_elect",
    "leaseDuration": "leader_elect_lease_duration",
    "renewDeadline": "leader_elect_renew_deadline",
    "retryPeriod": "leader_elect_retry_period",
    "resourceLock": "leader_elect_resource_lock",
    "resourceName": "leader_elect_resource_name",
    "resourceNamespace": "leader_elect_resource_namespace",
}


@dataclass(frozen=True, slots=True)
class Config:
    policies: dict[str, profiles.Policy]  # by scheduler name
    extenders: list[Object]
    initial_backoff_s: float
    max_backoff_s: float
    writes_per_s: float  # 0: no limit
    writes_burst: int


def load(options: Options) -> Config:
    """Read --config, and copy its connection and leader election settings into `options`. Raises StartupError."""
    of_flags: Object = {"clientConnection": {"qps": options.kube_api_qps, "burst": options.kube_api_burst}}
    try:
        shape = config_fields.configuration(version.minor())
        document = decode(_read(options.config), shape) if options.config else of_flags
        found = of_document(document, feature_gates.FeatureGates(version.git_version(), options.feature_gates))
    except ShapeError as error:
        raise StartupError(str(error)) from None
    options.kubeconfig = document.get("clientConnection", {}).get("kubeconfig") or options.kubeconfig
    for field, value in document.get("leaderElection", {}).items():
        if _LEADER_ELECTION[field].replace("_", "-") not in options.changed:
            setattr(options, _LEADER_ELECTION[field], value)
    return found


def _read(path: str) -> Object:
    try:
        return config_file.read_object(path, "KubeSchedulerConfiguration", API_VERSION, strict=True)
    except ConfigFileError as error:
        raise StartupError(str(error)) from error


def of_document(document: Object, features: feature_gates.FeatureGates) -> Config:
    """Interpret a decoded configuration. Raises ShapeError or StartupError."""
    connection = document.get("clientConnection", {})
    extenders = document.get("extenders", [])
    _note_without_effect(document | connection)
    _check_extenders(extenders)
    _refuse_placements(document, "")
    initial_s = document.get("podInitialBackoffSeconds", queue.INITIAL_BACKOFF_S)
    max_s = document.get("podMaxBackoffSeconds", queue.MAX_BACKOFF_S)
    if max_s < initial_s:
        raise ShapeError(
            f"podMaxBackoffSeconds: Invalid value: {max_s:g}: must be greater than or equal to PodInitialBackoffSeconds"
        )
    ignored = [
        one["name"]
        for extender in extenders
        for one in extender.get("managedResources", ())
        if one.get("ignoredByScheduler")
    ]
    policies = {}
    entries: list[Object] = document.get("profiles") or [{}]
    for index, given in enumerate(entries):
        name = given.get("schedulerName") or profiles.DEFAULT_SCHEDULER
        if name in policies:
            raise ShapeError(f'profiles[{index}].schedulerName: Duplicate value: "{name}"')
        _refuse_placements(given, f"profiles[{index}].")
        _refuse_removed_plugins(given, f"profiles[{index}]")
        arguments = _arguments(given.get("pluginConfig", []), f"profiles[{index}].pluginConfig", features)
        if ignored:
            arguments.setdefault("NodeResourcesFit", {})["ignoredResources"] = ignored
        entry = {"percentageOfNodesToScore": document.get("percentageOfNodesToScore"), **given}
        entry["pluginConfig"] = [{"name": plugin, "args": args} for plugin, args in arguments.items()]
        try:
            policies[name] = profiles.build(entry, releases.parse(version.git_version()), features, own_plugins.load)
        except profiles.ProfileError as error:
            raise StartupError(f"initializing profiles: creating profile for scheduler name {name}: {error}") from None
    return Config(
        policies, extenders, initial_s, max_s, max(0, connection.get("qps", 0)), connection.get("burst") or 100
    )


def _refuse_placements(fields: Object, prefix: str) -> None:
    """Refuse the field as upstream does by default. Its gate cannot be turned on here."""
    if (name := config_fields.PLACEMENTS_TO_SCORE) in fields:
        raise ShapeError(
            f"{prefix}{name}: Forbidden: {name} requires TopologyAwareWorkloadScheduling feature gate to be enabled"
        )


def _refuse_removed_plugins(profile: Object, path: str) -> None:
    if not changes.REFUSES_CLOUD_VOLUME_LIMITS.is_in(version.minor()):
        return
    lists = {
        f"plugins.{point}.enabled": change.get("enabled", ()) for point, change in profile.get("plugins", {}).items()
    }
    lists["pluginConfig"] = profile.get("pluginConfig", ())
    for field, plugins in lists.items():
        for index, plugin in enumerate(plugins):
            if plugin["name"] in profiles.CLOUD_VOLUME_LIMITS:
                raise ShapeError(
                    f'{path}.{field}[{index}]: Invalid value: "{plugin["name"]}": was invalid in version "v1" '
                    f'(KubeSchedulerConfiguration is version "{API_VERSION}")'
                )


def _check_extenders(extenders: list[Object]) -> None:
    for index, extender in enumerate(extenders):
        if extender.get("prioritizeVerb") and not extender.get("weight"):
            raise ShapeError(f"extenders[{index}].weight: Invalid value: 0: must have a positive weight applied to it")
    if (binders := sum(bool(one.get("bindVerb")) for one in extenders)) > 1:
        raise ShapeError(
            f'extenders: Invalid value: "found {binders} extenders implementing bind": only one extender '
            "can implement bind"
        )


def _arguments(entries: list[Object], path: str, features: feature_gates.FeatureGates) -> dict[str, Object]:
    found: dict[str, Object] = {}
    for index, entry in enumerate(entries):
        name = entry["name"]
        args = entry.get("args", {})
        if name in found:
            raise ShapeError(f'{path}[{index}]: Duplicate value: "{name}"')
        if name in config_fields.ARGUMENTS:
            at = f"{path}[{index}].args"
            args = decode(
                args, {"apiVersion": (API_VERSION,), "kind": (f"{name}Args",), **config_fields.ARGUMENTS[name]}, at
            )
            _check_arguments(args, at)
            _check_gated_arguments(args, at, features)
            _note_without_effect(args)
        found[name] = args
    return found


def _check_arguments(args: Object, path: str) -> None:
    if args.get("defaultConstraints") and args.get("defaultingType") != "List":
        raise ShapeError(f'{path}.defaultingType: Invalid value: "System": when .defaultConstraints are not empty')
    _check_ratio(args.get("scoringStrategy", {}), f"{path}.scoringStrategy")


def _check_gated_arguments(args: Object, path: str, features: feature_gates.FeatureGates) -> None:
    if args.get("shape") and not features["StorageCapacityScoring"]:
        points = [{"Utilization": one.get("utilization", 0), "Score": one.get("score", 0)} for one in args["shape"]]
        raise ShapeError(
            f"{path}.shape: Invalid value: {json.dumps(points, separators=(',', ':'))}: unexpected field `shape`, "
            "remove it or turn on the feature gate StorageCapacityScoring"
        )
    if "bindingTimeout" not in args:
        return
    if not features["DRADeviceBindingConditions"]:
        raise ShapeError(
            f"{path}.bindingTimeout: Forbidden: DRADeviceBindingConditions or DRAResourceClaimDeviceStatus feature "
            "gate is disabled"
        )
    if args["bindingTimeout"] < 1:
        shown = format_duration(args["bindingTimeout"])
        raise ShapeError(f'{path}.bindingTimeout: Invalid value: "{shown}": must be at least 1 second')


def _check_ratio(strategy: Object, path: str) -> None:
    ratio = strategy.get("requestedToCapacityRatio")
    is_chosen = strategy.get("type") == RATIO
    if changes.CHECKS_RATIO_AGAINST_STRATEGY.is_in(version.minor()):
        path += ".requestedToCapacityRatio"
        if is_chosen and ratio is None:
            raise ShapeError(f"{path}: Required value: must be specified when type is {RATIO}")
        if not is_chosen and ratio is not None:
            raise ShapeError(f"{path}: Forbidden: must be nil when type is not {RATIO}")
    if not is_chosen:
        return
    points = [one.get("utilization", 0) for one in (ratio or {}).get("shape", ())]
    if not points:
        raise ShapeError(f"{path}.shape: Required value: at least one point must be specified")
    if points != sorted(set(points)):
        raise ShapeError(
            f"{path}.shape: Invalid value: {points}: utilization values must be sorted in increasing order"
        )


def _note_without_effect(fields: Object) -> None:
    for name, reason in config_fields.WITHOUT_EFFECT.items():
        if fields.get(name):
            log.info("A field of the configuration has no effect here", field=name, reason=reason)
