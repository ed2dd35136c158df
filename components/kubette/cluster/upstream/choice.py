"""Decides which programs a new cluster with the setting `upstream` runs, and so which release it is of."""

import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from kubette.api import releases
from kubette.cluster import release_setting
from kubette.cluster.config import ClusterConfig
from kubette.cluster.errors import ConfigError
from kubette.cluster.progress import Progress
from kubette.cluster.upstream import inspection, source
from kubette.component_base.installation import foreign_program
from kubette.component_base.installation.foreign_program import ForeignProgram
from kubette.machines import spec

OLDEST_ETCD = (3, 4)  # Control planes join etcd as learners, which came with this release.
_API_SERVER = "kube-apiserver"


@dataclass(frozen=True, slots=True)
class Choice:
    kubernetes_version: str
    programs: Mapping[str, ForeignProgram]

    def applied_to(self, cluster: spec.Cluster) -> spec.Cluster:
        return replace(cluster, kubernetes_version=self.kubernetes_version, upstream_programs=self.programs)


def choose(config: ClusterConfig, offline: bool, progress: Progress) -> Choice:
    """Find or download the programs, and identify them. Raises CommandError."""
    foreseen = foresee(config)  # A refusal should not have to wait for the download.
    if not source.is_release(config.upstream):
        return foreseen
    from kubette.cluster.upstream import download

    return _identified(config, download.fetch(config.upstream, _components(config), offline, progress))


def foresee(config: ClusterConfig) -> Choice:
    """Do the same as `choose`, but take a release's programs on trust, and do not download them."""
    components = _components(config)
    if not source.is_release(config.upstream):
        return _identified(config, _in_directory(Path(config.upstream), components))
    unseen = ForeignProgram(foreign_program.UPSTREAM, version="", source=config.upstream, sha256="")
    return Choice(_cluster_version(config, config.upstream), dict.fromkeys(("etcd", *components), unseen))


def _components(config: ClusterConfig) -> list[str]:
    components = [name for name in foreign_program.CONTROL_PLANE if name != "etcd"]
    if config.runtime == "containerd":
        components += foreign_program.NODE
    return components


def _identified(config: ClusterConfig, paths: Mapping[str, Path]) -> Choice:
    programs = {name: inspection.upstream(path) for name, path in paths.items()}
    _check_fit(programs)
    return Choice(_cluster_version(config, programs[_API_SERVER].version), programs)


def _in_directory(directory: Path, components: Sequence[str]) -> dict[str, Path]:
    if not os.path.isdir(directory):
        raise ConfigError(
            f"cannot find upstream's programs: {directory} is not a directory; "
            "--upstream takes a directory, or a whole release such as v1.36.5"
        )
    if missing := [name for name in components if not os.path.lexists(directory / name)]:
        raise ConfigError(
            f"cannot find {', '.join(missing)} in {directory}; "
            "upstream's server archive has its programs in kubernetes/server/bin"
        )
    return {name: directory / name for name in ("etcd", *components) if os.path.lexists(directory / name)}


def _check_fit(programs: Mapping[str, ForeignProgram]) -> None:
    api_server = programs[_API_SERVER]
    for name, program in programs.items():
        if name == "etcd":
            if program.release < OLDEST_ETCD:
                raise ConfigError(f"cannot use {program.source}: it is etcd {program.version}, and 3.4 is the oldest")
        elif program.release[:2] != api_server.release[:2]:
            raise ConfigError(
                f"cannot use {program.source}: it is {program.version}, but {_API_SERVER} is {api_server.version}; "
                "to mix releases, start with one and use kubette swap"
            )


def _cluster_version(config: ClusterConfig, printed: str) -> str:
    """Return the cluster's release. A build between releases counts as the release that it leads to."""
    release = releases.Release(*releases.parse(printed)[:3])
    is_given = release_setting.is_given(config.kubernetes_version)
    if release.major == 0 and is_given:  # A build from a source tree without git tags calls itself v0.0.0.
        return release_setting.resolved(config.kubernetes_version)
    if not releases.is_known(release):
        hint = "; --kubernetes-version names the release of a build without one" if release.major == 0 else ""
        raise ConfigError(
            f"cannot run upstream's {printed}: kubette knows "
            f"v1.{releases.OLDEST_MINOR} to v1.{releases.NEWEST_MINOR}{hint}"
        )
    if is_given and not release_setting.allows(config.kubernetes_version, str(release)):
        raise ConfigError(
            f"--kubernetes-version is {config.kubernetes_version}, but upstream's programs are {printed}; "
            "leave it out, because the release is read from the programs"
        )
    return str(release)
