"""`kubeadm config images …|print …|validate|migrate`."""

import contextlib
import socket
from collections.abc import Collection
from dataclasses import replace
from pathlib import Path
from typing import Any

from kubette.api import changes
from kubette.component_base import logs, version
from kubette.component_base.cli.command_tree import Command
from kubette.component_base.cli.flags import FlagSet
from kubette.kubeadm.cli import command_line
from kubette.kubeadm.cli.command_line import command, say
from kubette.kubeadm.cli.options import Options
from kubette.kubeadm.configuration import config, documents, recommendations, schemas, validation
from kubette.kubeadm.configuration.config import Cluster, ConfigError
from kubette.kubeadm.control_plane import images
from kubette.kubeadm.host import container_runtime
from kubette.stdx import files
from kubette.stdx.mappings import get_in

_OF_INIT = ("InitConfiguration", "ClusterConfiguration")
_VALIDATE_WARNS_SINCE_MINOR = 36

log = logs.logger(__name__)


def _images_flags(flag_set: FlagSet) -> None:
    command_line.config_flag(flag_set)
    command_line.version_flag(flag_set)
    flag_set.string(
        "image-repository",
        images.REPOSITORY,
        "The registry in the names of the control plane's images. Change it to use a mirror.",
    )
    command_line.feature_gates_flag(flag_set)


def _images(options: Options) -> tuple[list[str], str]:
    """Return the required images, and the CRI socket if one is given."""
    if options.config:
        try:
            loaded = load(options.config)
            cluster = loaded.cluster(command_line.own_release())
        except ConfigError as error:
            raise ConfigError(f"could not convert cfg to an internal cfg: {error}") from error
        init = loaded.by_kind.get("InitConfiguration") or {}
        socket = get_in(init, "nodeRegistration", "criSocket", default="")
    else:
        cluster = Cluster(
            command_line.chosen_version(options.kubernetes_version),
            image_repository=options.image_repository,
            feature_gates=options.feature_gates,
        )
        cluster = _read_by_own_release(cluster).settled()
        socket = getattr(options, "cri_socket", "")
    return cluster.required_images(), socket


def _read_by_own_release(cluster: Cluster) -> Cluster:
    """Let this kubeadm choose the images, unless the release is too old for it. Then that release's are of more use."""
    own = command_line.own_release()
    older = tuple(f"v1.{minor}." for minor in images.supported_minors() if minor < own.minor - 1)
    return cluster if cluster.kubernetes_version.startswith(older) else replace(cluster, kubeadm_version=str(own))


def _version(allow_experimental: bool = False) -> str:
    """Return the version of kubeadm's API that this release writes."""
    return schemas.LATEST if allow_experimental else schemas.written_by(command_line.own_release().minor)


def _warn(text: str) -> None:
    log.line("W", text)


def _read(
    path: str, allow_experimental: bool, is_strict: bool, allow_deprecated: bool = False, kind: str = ""
) -> documents.Documents:
    return documents.load(
        command_line.read_text(path),
        _version(),
        path,
        None if is_strict else _warn,
        command_line.own_release().minor,
        allows_experimental=allow_experimental,
        allows_deprecated=allow_deprecated,
        only_kind=kind,
    )


def load(
    path: str, allow_experimental: bool = False, is_strict: bool = False, allow_deprecated: bool = False, kind: str = ""
) -> documents.Documents:
    """Load the file of `--config`, or only its document of `kind`, and log its warnings."""
    loaded = _read(path, allow_experimental, is_strict, allow_deprecated, kind)
    for warning in loaded.warnings:
        _warn(warning)
    _recommend(loaded)
    return loaded


def _recommend(loaded: documents.Documents) -> None:
    proxy = loaded.by_kind.get("KubeProxyConfiguration", {})
    kubelet = loaded.by_kind.get("KubeletConfiguration", {})
    if not (proxy or kubelet) or loaded.by_kind.keys().isdisjoint(_OF_INIT):
        return
    with contextlib.suppress(ConfigError):  # A command that needs the cluster's settings refuses them itself.
        for warning in recommendations.warnings(loaded.cluster(command_line.own_release()), proxy, kubelet):
            _warn(warning)


def load_beside(options: Options, allowed: Collection[str], kind: str = "") -> documents.Documents | None:
    """Load the file of --config, if any. Raises ConfigError if it lacks `kind`, or if a flag is not `allowed`."""
    if not options.config:
        return None
    mixed = sorted(options.changed - {"rootfs", "v", *allowed})
    if mixed:
        raise ConfigError(f"can not mix '--config' with arguments [{' '.join(mixed)}]")
    # v1.30 has these two kinds only in its experimental version, and a reset has kept that freedom.
    is_upgrade_of_1_30 = kind == "UpgradeConfiguration" and _version() != schemas.LATEST
    loaded = load(options.config, allow_experimental=kind == "ResetConfiguration" or is_upgrade_of_1_30, kind=kind)
    if kind and kind not in loaded.by_kind:
        where = "the supplied config" if kind == "UpgradeConfiguration" else f'config file "{options.config}"'
        raise ConfigError(f"no {kind} found in {where}")
    if not kind and loaded.by_kind.keys().isdisjoint(_OF_INIT):
        raise ConfigError("no InitConfiguration or ClusterConfiguration kind was found in the configuration file")
    return loaded


def _images_list_flags(flag_set: FlagSet) -> None:
    _images_flags(flag_set)
    command_line.output_flag(flag_set)


def images_list(options: Options) -> None:
    wanted, _ = _images(options)
    command_line.print_as(options, "\n".join(wanted), lambda: command_line.output("Images", images=wanted))


def _images_pull_flags(flag_set: FlagSet) -> None:
    _images_flags(flag_set)
    flag_set.string("cri-socket", "", command_line.CRI_SOCKET)


def images_pull(options: Options) -> None:
    wanted, socket = _images(options)

    async def pull() -> None:
        endpoint = socket or container_runtime.detect_socket()
        connects = changes.OWN_CRI_CLIENT.is_in(command_line.own_release().minor)
        if connects and (failure := await container_runtime.connection_failure(endpoint)):
            raise ConfigError(failure)
        for image in wanted:
            try:
                await container_runtime.pull(endpoint, image)
            except ConfigError as error:
                raise ConfigError(f'failed to pull image "{image}": {error}') from error
            say(f"[config/images] Pulled {image}")

    command_line.run(pull())


def _print_init_defaults_flags(flag_set: FlagSet) -> None:
    flag_set.strings(
        "component-configs", (), "Also print these kinds: KubeletConfiguration, KubeProxyConfiguration or both."
    )


def print_init_defaults(options: Options) -> None:
    found = documents.init_defaults(version.git_version())
    for kind in options.component_configs:
        found.append(_component_default(kind))
    say(documents.dump(found, _version()).rstrip())


def _component_default(kind: str) -> dict[str, object]:
    from kubette.kubeadm.configuration import kubelet_config

    cluster = Cluster(version.git_version())
    match kind:
        case "KubeletConfiguration":
            return kubelet_config.kubelet_configuration(cluster)
        case "KubeProxyConfiguration":
            from kubette.kubeadm.control_plane import addons

            return addons.proxy_configuration(cluster)
    raise config.ConfigError(
        f'--component-configs needs to contain some of ["KubeProxyConfiguration" "KubeletConfiguration"], not "{kind}"'
    )


def print_join_defaults(options: Options) -> None:
    say(documents.dump(documents.join_defaults(socket.gethostname().lower()), _version()).rstrip())


def print_reset_defaults(options: Options) -> None:
    say(documents.dump(documents.reset_defaults()).rstrip())


def print_upgrade_defaults(options: Options) -> None:
    say(documents.dump(documents.upgrade_defaults(command_line.own_release().minor)).rstrip())


def _complete(path: str, flag: str, allow_experimental: bool, allow_deprecated: bool = False) -> list[dict[str, Any]]:
    """Return a file's documents with this machine's defaults filled in. Raises ConfigError."""
    from kubette.kubeadm.bootstrap import tokens
    from kubette.kubeadm.configuration import cluster_config, migration
    from kubette.kubeadm.host import local_address

    if not path:
        raise ConfigError(f"the --{flag} flag is mandatory")
    if flag == "old-config":  # An old version is expected here, so no warnings are logged.
        loaded = _read(path, allow_experimental, is_strict=True)
    else:
        loaded = load(path, allow_experimental, is_strict=True, allow_deprecated=allow_deprecated)
    if "ClusterConfiguration" in loaded.by_kind:
        cluster_config.check_age(loaded.cluster(command_line.own_release()))
    return migration.complete(
        loaded,
        command_line.own_release(),
        migration.Machine(socket.gethostname().lower(), local_address.chosen, tokens.new),
    )


def _validate_flags(flag_set: FlagSet) -> None:
    flag_set.bool("allow-experimental-api", False, "Accept an apiVersion that this release still calls experimental.")
    if command_line.own_release().minor >= _VALIDATE_WARNS_SINCE_MINOR:
        flag_set.bool("allow-deprecated-api", False, "Do not warn of an apiVersion that a later release will refuse.")
    flag_set.string("config", "", "The YAML file to check.")


def validate(options: Options) -> None:
    is_quiet = command_line.own_release().minor < _VALIDATE_WARNS_SINCE_MINOR or options.allow_deprecated_api
    for part in _complete(options.config, "config", options.allow_experimental_api, is_quiet):
        joining_key = get_in(part, "controlPlane", "certificateKey", default="")
        config.refuse(validation.certificate_key("controlPlane.certificateKey", joining_key))
        config.refuse(validation.certificate_key("certificateKey", part.get("certificateKey") or ""))
    say("ok")


def _migrate_flags(flag_set: FlagSet) -> None:
    flag_set.bool("allow-experimental-api", False, "Accept an apiVersion that this release still calls experimental.")
    flag_set.string("old-config", "", "The file to convert.")
    flag_set.string("new-config", "", "Write the result to this file, and do not print it.")


def migrate(options: Options) -> None:
    allowed = options.allow_experimental_api
    text = documents.dump(_complete(options.old_config, "old-config", allowed), _version(allowed))
    if options.new_config:
        files.write_atomic(Path(options.new_config), text)
    else:
        say(text.rstrip())


_IMAGES = (
    command("list", "Name the images that a control plane of this release runs", images_list, _images_list_flags),
    command(
        "pull",
        "Download the control plane's images now, so that init or an upgrade need not wait",
        images_pull,
        _images_pull_flags,
    ),
)
_PRINT = (
    command(
        "init-defaults",
        "Print an InitConfiguration and a ClusterConfiguration to edit for 'init --config'",
        print_init_defaults,
        _print_init_defaults_flags,
    ),
    command("join-defaults", "Print a JoinConfiguration to edit for 'join --config'", print_join_defaults),
    command("reset-defaults", "Print a ResetConfiguration to edit for 'reset --config'", print_reset_defaults),
    command(
        "upgrade-defaults", "Print an UpgradeConfiguration to edit for 'upgrade apply --config'", print_upgrade_defaults
    ),
)
CONFIG = Command(
    "config",
    "Print, check and convert kubeadm's configuration files",
    inherited=command_line.admin_flags,
    commands=(
        Command("images", "List or download the images that a control plane needs", commands=_IMAGES),
        command(
            "migrate",
            "Convert a configuration file to the newest apiVersion that this kubeadm knows",
            migrate,
            _migrate_flags,
        ),
        Command("print", "Print a configuration with its defaults, as a start for your own file", commands=_PRINT),
        command("validate", "Find the mistakes in a configuration file before you use it", validate, _validate_flags),
    ),
)
