"""Pure: what `kubeadm upgrade plan` prints (upstream: cmd/kubeadm/app/cmd/upgrade/plan.go)."""

from collections.abc import Mapping

from kubette.kubeadm import tables
from kubette.kubeadm.control_plane import images
from kubette.kubeadm.upgrade.upgrade_policy import State, Upgrade

_RULE = "_" * 69
_HEAD = ("COMPONENT", "NODE", "CURRENT", "TARGET")
# The components of a release, in the order of the table.
COMPONENTS = ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy", "CoreDNS", "etcd")


def _target_version(component: str, upgrade: Upgrade, state: State) -> str:
    """Return a component's new version. A kubeadm knows only the CoreDNS and the etcd of its own release and before."""
    own = state.kubeadm
    known = min(upgrade.target, own)
    if component == "CoreDNS":
        return state.wanted_coredns or images.tag_of(images.coredns(str(own)))
    if component == "etcd":
        return images.tag_of(images.etcd(images.etcd_release(str(known), str(own))))
    return str(upgrade.target)


def render(state: State, upgrades: list[Upgrade], config_versions: Mapping[str, str]) -> str:
    """Return the whole plan as text. `config_versions` has the components' configuration versions by API group."""
    return "\n".join([*(_section(state, upgrade) for upgrade in upgrades), _configurations(config_versions)])


def document(state: State, upgrades: list[Upgrade], config_versions: Mapping[str, str]) -> dict[str, object]:
    """Return the fields of the UpgradePlan that `-o json` prints."""

    def components(upgrade: Upgrade) -> list[dict[str, str]]:
        rows = _rows("kubelet", state.kubelets, str(upgrade.target)) if _has_older_kubelets(state, upgrade) else []
        for name in COMPONENTS:
            if name == "etcd":
                rows.append(("kubeadm", "", str(state.kubeadm), str(upgrade.kubeadm)))
            rows += _rows(name, state.components.get(name, {}), _target_version(name, upgrade, state))
        return [
            {"name": name, "currentVersion": old, "newVersion": new} | ({"nodeName": node} if node else {})
            for name, node, old, new in rows
        ]

    return {
        "availableUpgrades": [
            {"description": upgrade.description, "components": components(upgrade)} for upgrade in upgrades
        ],
        "configVersions": [
            {"group": group, "currentVersion": version, "preferredVersion": version, "manualUpgradeRequired": False}
            for group, version in config_versions.items()
        ],
    }


def _rows(component: str, versions: Mapping[str, list[str]], target: str) -> list[tuple[str, str, str, str]]:
    return [(component, node, version, target) for version in sorted(versions) for node in versions[version]]


def _has_older_kubelets(state: State, upgrade: Upgrade) -> bool:
    return bool(state.kubelets) and set(state.kubelets) != {str(upgrade.target)}


def _section(state: State, upgrade: Upgrade) -> str:
    target = str(upgrade.target)
    lines = []
    if _has_older_kubelets(state, upgrade):
        lines += [
            (
                "Components that must be upgraded manually after you have upgraded the control plane with "
                "'kubeadm upgrade apply':"
            ),
            tables.render([_HEAD, *_rows("kubelet", state.kubelets, target)]),
            "",
        ]
    rows = []
    for name in COMPONENTS:
        rows += _rows(name, state.components.get(name, {}), _target_version(name, upgrade, state))
    flag = {
        "experimental version": " --allow-experimental-upgrades",
        "release candidate version": " --allow-release-candidate-upgrades",
    }
    lines += [
        f"Upgrade to the latest {upgrade.description}:",
        "",
        tables.render([_HEAD, *rows]),
        "",
        "You can now apply the upgrade by executing the following command:",
        "",
        f"\tkubeadm upgrade apply {target}{flag.get(upgrade.description, '')}",
        "",
    ]
    if upgrade.kubeadm != state.kubeadm:
        lines += [f"Note: Before you can perform this upgrade, you have to update kubeadm to {upgrade.kubeadm}.", ""]
    return "\n".join([*lines, _RULE, ""])


def _configurations(versions: Mapping[str, str]) -> str:
    rows = [("API GROUP", "CURRENT VERSION", "PREFERRED VERSION", "MANUAL UPGRADE REQUIRED")]
    rows += [(group, version, version, "no") for group, version in versions.items()]
    return "\n".join(
        [
            "",
            "The table below shows the current state of component configs as understood by this version of kubeadm.",
            'Configs that have a "yes" mark in the "MANUAL UPGRADE REQUIRED" column require manual config upgrade or',
            "resetting to kubeadm defaults before a successful upgrade can be performed. The version to manually",
            'upgrade to is denoted in the "PREFERRED VERSION" column.',
            "",
            tables.render(rows),
            _RULE,
            "",
        ]
    )
