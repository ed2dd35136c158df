"""Reads the configuration files that a component's flags name, with that component's own readers."""

import errno
import os
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

from kubette.api.releases import Release
from kubette.component_base import feature_gates
from kubette.component_base.configuration import config_file, config_shape
from kubette.component_base.configuration.versioned_config import ConfigError, Source
from kubette.component_base.run import StartupError
from kubette.program_options.definitions.definition import Definition
from kubette.rehearsal.findings import Finding, Severity
from kubette.rehearsal.upgrade import wording
from kubette.rehearsal.upgrade.inventory import Inventory, Node


class _Unseen(Exception):
    """No input has a file. The argument is its path on the node."""


@dataclass(frozen=True, slots=True)
class _Reading:
    """One file as a component of some release finds it."""

    source: Source
    component: Definition
    release: Release
    content_of: Callable[[Path], bytes]

    @property
    def gates(self) -> feature_gates.FeatureGates:
        try:
            wanted = feature_gates.parse(self.component.flag("feature-gates"))
        except ValueError:  # That is a finding of its own.
            wanted = {}
        return feature_gates.UpstreamGates(str(self.release), wanted)

    def document(self, strict: bool = False) -> object:
        return config_file.parse_document(self.source.content, self.source.path, strict)


def _admission(reading: _Reading) -> None:
    from kubette.kube_apiserver.admission import configuration, resource_quota

    documents = configuration.read(reading.source.path, reading.content_of)
    # The other plugins read their documents alike in all releases, except for what the checks of the flags find.
    resource_quota.limited_resources(documents.get("ResourceQuota"))


def _audit(reading: _Reading) -> None:
    from kubette.kube_apiserver.audit import policy

    try:
        policy.load(reading.document(), reading.release.minor)
    except policy.PolicyError as error:
        raise ConfigError(str(error)) from None


def _authentication(reading: _Reading) -> None:
    from kubette.kube_apiserver.auth.oidc import configuration

    document = configuration.decode(reading.source, reading.release.minor)
    configuration.issuers_of(
        document, reading.source, reading.component.values("service-account-issuer"), reading.gates
    )


def _authorization(reading: _Reading) -> None:
    from kubette.kube_apiserver.auth import authorization_config

    authorization_config.load(reading.source, reading.release.minor, reading.gates["AuthorizeWithSelectors"])


def _encryption(reading: _Reading) -> None:
    from kubette.kube_apiserver.encryption import configuration

    is_reloaded = reading.component.flag("encryption-provider-config-automatic-reload") == "true"
    rules = configuration.load(reading.document(), is_reloaded, reading.release.minor)
    configuration.check_together(rules, reading.gates["KMSv1"])


def _scheduler(reading: _Reading) -> None:
    from kubette.kube_scheduler import config, config_fields

    document = config_file.as_mapping(reading.document(strict=True), reading.source.path)
    config_file.check_kind(document, reading.source.path, "KubeSchedulerConfiguration", config.API_VERSION)
    config.of_document(config_shape.decode(document, config_fields.configuration(reading.release.minor)), reading.gates)


ENCRYPTION = "encryption-provider-config"
_READERS: dict[str, dict[str, Callable[[_Reading], None]]] = {
    "kube-apiserver": {
        "admission-control-config-file": _admission,
        "audit-policy-file": _audit,
        "authentication-config": _authentication,
        "authorization-config": _authorization,
        ENCRYPTION: _encryption,
    },
    "kube-scheduler": {"config": _scheduler},
}


def findings(
    inventory: Inventory, node: Node, program: str, component: Definition, release: Release
) -> Iterator[Finding]:
    """Check the files of one component. The process must be running as the release."""

    def content_of(path: Path) -> bytes:
        on_node = component.on_machine(str(path))
        if on_node is None:
            raise OSError(errno.ENOENT, os.strerror(errno.ENOENT))
        content = inventory.file(node, on_node)
        if content is None:
            raise _Unseen(on_node)
        return content

    stage = wording.line(release)
    for flag, reader in _READERS.get(program, {}).items():
        path = component.flag(flag)
        if not path or component.on_machine(path) is None:  # `dropped.py` reports a file that is not mounted.
            continue
        subject = f"{program}/{node.name}/{flag}"
        try:
            reader(_Reading(Source(path, content_of(Path(path))), component, release, content_of))
        except _Unseen as unseen:
            # The importer has already checked an encryption configuration by the strictest release's rules.
            is_checked = flag == ENCRYPTION and inventory.survey.contents.encryption_configurations
            if not is_checked:
                yield _of_unseen(subject, flag, f"{unseen} on {node.name}", release)
        except (ConfigError, StartupError, config_file.ConfigFileError, config_shape.ShapeError) as error:
            cause = f"{program} {stage} would refuse the file of --{flag}: {wording.quoted(error)}"
            change = f"Correct {component.host_path(path)} on {node.name}."
            yield Finding(Severity.FAILS, "refused-file", subject, cause, change, stage)


def _of_unseen(subject: str, flag: str, file: str, release: Release) -> Finding:
    cause = f"No input has {file}, which --{flag} leads to, so it is unknown whether the new release takes it."
    if flag != ENCRYPTION:
        return Finding(Severity.UNDECIDED, "unseen", subject, cause, wording.ADD_FILE)
    from kubette.kube_apiserver.encryption.configuration import STRICT_SINCE_MINOR

    # Nobody should have to hand over keys, unless the rules for their file change on the way.
    severity = Severity.UNDECIDED if release.minor <= STRICT_SINCE_MINOR else Severity.NOTE
    return Finding(severity, "unseen", subject, cause, "Pass that file with another --from. It holds keys.")
