"""Pure: decides which upgrades exist and are allowed (upstream: phases/upgrade/policy.go and compute.go)."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace

from kubette.api import releases, version_skew
from kubette.api.releases import Release

MINORS_AT_ONCE = 1


@dataclass(frozen=True, slots=True)
class Allowed:
    """Says which unstable releases the --allow-…-upgrades flags permit."""

    experimental: bool = False
    candidates: bool = False

    def permits(self, release: Release) -> bool:
        return release.stage == releases.STABLE or self.experimental or (release.stage == "rc" and self.candidates)


@dataclass(frozen=True, slots=True)
class Objections:
    """The reasons against an upgrade. --force overrides only the `skippable` ones."""

    mandatory: tuple[str, ...] = ()
    skippable: tuple[str, ...] = ()


def objections(
    wanted: Release, cluster: Release, kubeadm: Release, kubelets: Iterable[str], allowed: Allowed
) -> Objections:
    """Return the reasons against upgrading the cluster to `wanted`."""
    mandatory: list[str] = []
    skippable: list[str] = []
    # With --force, a prerelease may break the rules on minor versions.
    by_stage = mandatory if wanted.stage == releases.STABLE else skippable
    if wanted.minor < releases.OLDEST_MINOR:
        mandatory.append(
            f'Specified version to upgrade to "{wanted}" is equal to or lower than the minimum supported '
            f'version "{cluster}". '
            "Please specify a higher version to upgrade to"
        )
    if wanted.minor > cluster.minor + MINORS_AT_ONCE:
        by_stage.append(
            f'Specified version to upgrade to "{wanted}" is too high; kubeadm can upgrade only {MINORS_AT_ONCE} minor '
            "version at a time"
        )
    if wanted.minor < cluster.minor - MINORS_AT_ONCE:
        by_stage.append(
            f'Specified version to downgrade to "{wanted}" is too low; kubeadm can downgrade only {MINORS_AT_ONCE} '
            "minor version at a time"
        )
    if kubeadm < wanted:
        if wanted.minor > kubeadm.minor:
            by_stage.append(
                f'Specified version to upgrade to "{wanted}" is at least one minor release higher than the '
                "kubeadm minor release "
                f"({wanted.minor} > {kubeadm.minor}). Such an upgrade is not supported"
            )
        else:
            skippable.append(
                f'Specified version to upgrade to "{wanted}" is higher than the kubeadm version "{kubeadm}". '
                "Upgrade kubeadm first using the tool you used to install kubeadm"
            )
    if kubeadm.minor > wanted.minor:
        skippable.append(
            f"Kubeadm version {kubeadm} can only be used to upgrade to Kubernetes version "
            f"{kubeadm.major}.{kubeadm.minor}"
        )
    if not allowed.permits(wanted):
        skippable.append(
            f'Specified version to upgrade to "{wanted}" is an unstable version and such upgrades weren\'t allowed '
            "via setting the --allow-*-upgrades flags"
        )
    if against := _against_kubelets(wanted, kubelets):
        skippable.append(against)
    return Objections(tuple(mandatory), tuple(skippable))


def _release_of(version: str) -> Release | None:
    """Return the release that a node reports. A Node that was made by hand may have none."""
    try:
        return releases.parse(version)
    except ValueError:
        return None


def _against_kubelets(wanted: Release, kubelets: Iterable[str]) -> str | None:
    too_old = []
    for version in sorted(set(kubelets)):
        release = _release_of(version)
        if release is None:
            return f"couldn't parse kubelet version {version}"
        if release < releases.oldest_kubelet(wanted):
            too_old.append(version)
    if not too_old:
        return None
    return f"There are kubelets in this cluster that are too old that have these versions [{' '.join(too_old)}]"


def too_old(control_plane: Release, kubeadm: Release) -> str:
    """Return an error text if the control plane is more than one minor older than this kubeadm."""
    oldest = kubeadm.minor - MINORS_AT_ONCE
    if control_plane >= Release(kubeadm.major, oldest, 0):
        return ""
    return (
        "this version of kubeadm only supports deploying clusters with the control plane version >= "
        f"{kubeadm.major}.{oldest}.0. Current version: {control_plane}"
    )


def refusal(found: Objections, force: bool) -> str:
    """Return the end of the sentence that refuses a version, or "" if it is accepted."""
    if found.mandatory:
        return (
            f"is invalid due to these fatal errors:\n\n{bullets(found.mandatory)}\n"
            "Please fix the misalignments highlighted above and try upgrading again"
        )
    if found.skippable and not force:
        return (
            f"is invalid due to these errors:\n\n{bullets(found.skippable)}\n"
            "Can be bypassed if you pass the --force flag"
        )
    return ""


def bullets(lines: Sequence[str]) -> str:
    return "".join(f"\t- {line}\n" for line in lines)


@dataclass(frozen=True, slots=True)
class State:
    """The versions a cluster runs: component -> version -> machines (`""` for what belongs to no machine)."""

    cluster: Release
    kubeadm: Release
    components: dict[str, dict[str, list[str]]] = field(default_factory=dict)
    kubelets: dict[str, list[str]] = field(default_factory=dict)
    wanted_coredns: str = ""  # the tag that an upgrade would install; only a plan has it


@dataclass(frozen=True, slots=True)
class Upgrade:
    """A possible upgrade. `description` completes "Upgrade to the latest …"."""

    description: str
    target: Release
    kubeadm: Release


def skews(state: State) -> list[str]:
    """Describe the components that already violate the version skew policy."""
    servers = [releases.parse(version) for version in state.components.get("kube-apiserver", {})] or [state.cluster]
    versions = {name: state.components.get(name, {}) for name in ("kube-controller-manager", "kube-scheduler")}
    versions["kubelet"] = state.kubelets
    others = []
    for component, nodes_by_version in versions.items():
        for version, nodes in sorted(nodes_by_version.items()):
            if release := _release_of(version):
                others.append(version_skew.Running(component, " ".join(nodes), release))
    return [one.text for one in version_skew.violations(servers, others)]


def as_planned(state: State, wanted_coredns: str) -> State:
    """Return the state that a plan starts from. The newest API server counts, and not the one that has responded."""
    newest = max(map(releases.parse, state.components.get("kube-apiserver", {})), default=state.cluster)
    # Upstream does not look at kube-proxy's DaemonSet.
    components = state.components | {"kube-proxy": {str(newest).removeprefix("v"): [""]}}
    return replace(state, cluster=newest, components=components, wanted_coredns=wanted_coredns)


def mixed_servers(state: State) -> str:
    """Return a warning if the API servers run different releases."""
    servers = state.components.get("kube-apiserver", {})
    if len(servers) < 2:
        return ""
    listed = ", ".join(f"{version} on nodes [{' '.join(nodes)}]" for version, nodes in sorted(servers.items()))
    return (
        f"Different API server versions in the cluster were discovered: {listed}. Please upgrade your control plane "
        "nodes to the same version of Kubernetes"
    )


def stable(kubeadm: Release) -> tuple[Release, Release]:
    """Return the newest release that this kubeadm can install, and the newest of all."""
    newest = releases.latest()
    return (newest if newest.minor <= kubeadm.minor else releases.latest(kubeadm.line)), newest


def possible(state: State, target: Release, in_series: Release, allowed: Allowed) -> list[Upgrade]:
    """Return the upgrades to the newest patch `in_series`, to `target` and to an allowed prerelease, in this order."""
    found: list[Upgrade] = []
    to_minor = state.cluster < target
    if target >= state.cluster:
        to_minor = in_series < target
        if state.cluster < in_series:
            found.append(
                Upgrade(f"version in the {state.cluster.line} series", in_series, max(in_series, state.kubeadm))
            )
    if to_minor:
        found.append(Upgrade("stable version", target, target if state.kubeadm < target else state.kubeadm))
    unstable = [each for each in releases.PRERELEASES if allowed.permits(each) and each > max(target, state.cluster)]
    if unstable:
        newest = max(unstable)
        found.append(
            Upgrade("release candidate version" if newest.stage == "rc" else "experimental version", newest, newest)
        )
    return found
