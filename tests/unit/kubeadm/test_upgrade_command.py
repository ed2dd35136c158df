"""`kubeadm upgrade plan`, `apply`, `node` and `diff` on a cluster of v1.34.0."""

import json
import os
import re
import shutil

import pytest

from harness.clusters.kubeadm_fakes import APPS, JOBS, MAPS, PODS, node
from harness.clusters.kubeadm_machine import (
    COMPONENTS,
    CRI,
    assert_printed,
    lines,
)
from kubette.api import releases
from kubette.component_base.installation import replacement
from kubette.kubeadm.control_plane import cri_annotation
from kubette.kubeadm.control_plane.etcd_health import Status, objections

pytestmark = pytest.mark.root

APPLY = "upgrade apply v1.35.0 --yes"
STAMP = "2030-01-01-00-00-00"
OLD = ["3.6.4-0", "v1.34.0", "v1.34.0", "v1.34.0"]
NEW = ["3.6.6-0", "v1.35.0", "v1.35.0", "v1.35.0"]


@pytest.fixture(autouse=True)
def newer_kubeadm(cp):
    cp.install("v1.35.0")


def tags(cp):
    return [cp.container(name)["image"].partition(":")[2] for name in COMPONENTS]


def addon_tags(cp):
    pods = [
        cp.api.objects[f"{APPS}/{name}"]["spec"]["template"]
        for name in ("deployments/coredns", "daemonsets/kube-proxy")
    ]
    return [pod["spec"]["containers"][0]["image"].partition(":")[2] for pod in pods]


def annotate_socket(cp):
    """A kubeadm before v1.34 needs this."""
    cp.api.objects["/api/v1/nodes/cp"]["metadata"]["annotations"] = {cri_annotation.KEY: f"unix://{CRI}"}


def replacing(component, *certificates):
    renewals = "\n".join(f"[upgrade/staticpods] Renewing {name} certificate" for name in certificates)
    return f"""
        [upgrade/staticpods] Preparing for "{component}" upgrade
        {renewals}
        [upgrade/staticpods] Moving new manifest to "/etc/kubernetes/manifests/{component}.yaml" and backing up …
        [upgrade/staticpods] Waiting for the kubelet to restart the component
        [upgrade/staticpods] This can take up to 5m0s
        [apiclient] Found 1 Pods for label selector component={component}
        [upgrade/staticpods] Component "{component}" upgraded successfully!
        """


@pytest.mark.slow
def test_apply_upgrades_everything_and_keeps_backups_and_the_users_settings(cp):
    objects = cp.api.objects
    objects[f"{APPS}/deployments/coredns"]["spec"]["replicas"] = 5
    objects[f"{MAPS}/coredns"]["data"] = {"Corefile": ". {\nlog\n}"}
    objects[f"{MAPS}/kube-proxy"]["data"]["config.conf"] += "configSyncPeriod: 7s\n"
    objects[f"{MAPS}/kubelet-config"]["data"]["kubelet"] += "maxPods: 7\n"
    del objects["/apis/rbac.authorization.k8s.io/v1/clusterroles/kubeadm:get-nodes"]
    cp.write("kubelet.conf", cp.text("kubelet.conf").replace("192.0.2.10", "lb.test"))
    before = cp.files()
    assert_printed(
        cp.ok("upgrade apply v1.35.0", "yes\n"),
        f"""
        [upgrade] Reading configuration …
        [upgrade] Use 'kubeadm init phase upload-config …
        [upgrade/preflight] Running preflight checks
        [upgrade] Running cluster health checks
        [upgrade/preflight] You have chosen to upgrade the cluster version to "v1.35.0"
        [upgrade/versions] Cluster version: v1.34.0
        [upgrade/versions] kubeadm version: v1.35.0
        [upgrade] Are you sure you want to proceed? [y/N]: [upgrade/preflight] Pulling images …
        [upgrade/preflight] This might take …
        [upgrade/preflight] You can also …
        [upgrade/control-plane] Upgrading your static Pod-hosted control plane to version "v1.35.0" (timeout: 5m0s)...
        [upgrade/staticpods] Writing new Static Pod manifests to "/etc/kubernetes/tmp/…
        {replacing("etcd", "etcd-server", "etcd-peer", "etcd-healthcheck-client")}
        [upgrade/etcd] Waiting for etcd to become available
        {replacing(COMPONENTS[1], "apiserver", "apiserver-kubelet-client", "front-proxy-…", "apiserver-etcd-client")}
        {replacing("kube-controller-manager", "controller-manager.conf")}
        {replacing("kube-scheduler", "scheduler.conf")}
        [upgrade/control-plane] The control plane instance for this node was successfully upgraded!
        [upload-config] Storing …
        [kubelet] Creating a ConfigMap …
        [upgrade/kubeconfig] The kubeconfig files for this node were successfully upgraded!
        [upgrade] Backing up kubelet config file …
        [patches] Applied patch of type … to target "kubeletconfiguration"
        [kubelet-start] Writing …/config.yaml"
        [upgrade/kubelet-config] The kubelet configuration for this node was successfully upgraded!
        [upgrade/bootstrap-token] Configuring bootstrap token and cluster-info RBAC rules
        [bootstrap-token] Configured … get nodes
        [bootstrap-token] Configured … post CSRs …
        [bootstrap-token] Configured … approve CSRs …
        [bootstrap-token] Configured … rotation …
        [addons] Applied essential addon: CoreDNS
        [addons] Applied essential addon: kube-proxy
        [upgrade] Backing up kubelet env file …
        [kubelet-start] Writing …/kubeadm-flags.env"
        [upgrade] SUCCESS! A control plane node of your cluster was upgraded to "v1.35.0".
        [upgrade] Now please proceed …
        """,
    )
    assert (tags(cp), addon_tags(cp)) == (NEW, ["v1.13.1", "v1.35.0"])
    after = cp.files()
    unchanged = {os.path.basename(name).partition(".")[0] for name in before if before[name] == after[name]}
    assert unchanged == {"ca", "front-proxy-ca", "sa", "db", "instance-config", "kubelet-client-current"}
    assert {name: file for name, file in after.items() if name not in before} == {
        f"tmp/kubeadm-backup-etcd-{STAMP}/etcd/member/db": before["/var/lib/etcd/member/db"],
        f"tmp/kubeadm-kubelet-config-{STAMP}/config.yaml": before["/var/lib/kubelet/config.yaml"],
        f"tmp/kubeadm-kubelet-env-{STAMP}/kubeadm-flags.env": before["/var/lib/kubelet/kubeadm-flags.env"],
        **{
            f"tmp/kubeadm-backup-manifests-{STAMP}/{name}.yaml": before[f"manifests/{name}.yaml"] for name in COMPONENTS
        },
    }
    assert "--advertise-address=192.0.2.10" in cp.container("kube-apiserver")["command"]
    assert objects[f"{APPS}/deployments/coredns"]["spec"]["replicas"] == 5
    assert objects[f"{MAPS}/coredns"]["data"] == {"Corefile": ". {\nlog\n}"}
    assert "configSyncPeriod: 7s" in objects[f"{MAPS}/kube-proxy"]["data"]["config.conf"]
    assert "kubernetesVersion: v1.35.0" in objects[f"{MAPS}/kubeadm-config"]["data"]["ClusterConfiguration"]
    assert cp.yaml("/var/lib/kubelet/config.yaml")["maxPods"] == 7
    assert "kubeadm:get-nodes" in cp.api.names("clusterroles")
    (job,) = cp.api.deleted
    assert job["spec"]["template"]["spec"]["securityContext"] == {
        "runAsUser": 999,
        "runAsGroup": 999,
        "runAsNonRoot": True,
    }


@pytest.mark.parametrize("command", ["upgrade apply v1.35.0", "upgrade node"])
def test_a_dry_run_changes_nothing(cp, command):
    before = cp.files()
    out = cp.ok(f"{command} --dry-run")
    assert re.findall(r'Would write file ".*/(.*)\.yaml"', out) == [*COMPONENTS[1:], "config"]
    assert "Would upgrade your static Pod-hosted control plane" in out
    assert 'on resource "daemonsets"' in out
    assert out.endswith("Finished dryrunning successfully!\n")
    assert (cp.files(), cp.api.writes, cp.runtime.images, cp.systemctl) == (before, [], [], [])


def test_a_patch_upgrade_restarts_etcd_with_its_new_certificates(cp):
    cp.install("v1.34.1")
    assert "Restarting the etcd static pod" in cp.ok("upgrade apply v1.34.1 --yes")
    assert cp.runtime.stopped == ["etcd-cp"]


def test_only_root_can_read_the_backups(cp):
    cp.ok(APPLY)
    assert {path.stat().st_mode & 0o777 for path in (cp.path("tmp"), *cp.path("tmp").iterdir())} == {0o700}


@pytest.mark.parametrize(("release", "is_kept"), [("v1.34.1", True), ("v1.35.0", False), ("v1.36.0", True)])
def test_only_1_35_removes_the_flag_of_the_pause_image(cp, release, is_kept):
    cp.install(release)
    cp.edit_cluster(kubernetesVersion=release)
    cp.ok("upgrade node phase post-upgrade")
    assert ("--pod-infra-container-image" in cp.text("/var/lib/kubelet/kubeadm-flags.env")) == is_kept


def test_an_upgrade_removes_the_annotation_of_the_socket(cp):
    metadata = cp.api.objects["/api/v1/nodes/cp"]["metadata"]
    metadata["annotations"] = {"kubeadm.alpha.kubernetes.io/cri-socket": "unix:///run/a.sock", "other": "kept"}
    cp.ok("upgrade node --skip-phases=control-plane,kubeconfig")
    assert cp.api.objects["/api/v1/nodes/cp"]["metadata"]["annotations"] == {"other": "kept"}


def test_the_health_checks_job_has_a_minute_from_1_36_on(cp):
    cp.install("v1.36.0")
    cp.edit_cluster(kubernetesVersion="v1.35.0")
    cp.api.job_conditions = []
    assert "did not complete in 1m0s" in cp.fails("upgrade plan")


def test_a_failed_upgrade_is_rolled_back_and_not_recorded(cp):
    cp.configure(Upgrade={"timeouts": {"upgradeManifests": "1s"}, "apply": {"certificateRenewal": False}})
    cp.kubelet_works = False
    done = cp.run(f"{APPLY} --config /config.yaml")
    assert done.err.endswith("static Pod hash for component etcd on Node cp did not change after 1s")
    assert re.findall(r"\[upgrade/etcd\] (\w+ \w+ \w+)", done.out) == [
        "Failed to upgrade",
        "Waiting for previous",
        "Etcd was rolled",
    ]
    assert tags(cp) == OLD
    cp.kubelet_works = True
    cp.crashing_image = "kube-controller-manager:v1.35.0"
    done = cp.run(f"{APPLY} --config /config.yaml")
    assert done.err.endswith("kube-controller-manager did not become healthy after 1s")
    assert done.out.count("Rolled back") == 2
    assert tags(cp) == NEW[:1] + OLD[1:]
    assert all(path.startswith(JOBS) for _, path in cp.api.writes)
    assert list(cp.path("tmp").glob("kubeadm-upgraded*")) == []


@pytest.mark.more
def test_an_upgrade_is_rolled_back_if_a_certificate_is_missing(cp):
    before = cp.text("manifests/kube-apiserver.yaml")
    cp.path("scheduler.conf").unlink()
    assert "scheduler.conf: its file is missing" in cp.fails(APPLY)
    assert cp.text("manifests/kube-apiserver.yaml") == before


def test_a_configuration_stands_for_the_flags(cp):
    cp.write("/patches/kube-scheduler+merge.json", {"spec": {"priority": 1}})
    cp.write("tmp/kubeadm-upgraded-manifests1/etcd.yaml")
    cp.api.refusals = {"/jobs": 403}
    wanted = {
        "kubernetesVersion": "v1.35.1",
        "forceUpgrade": True,
        "etcdUpgrade": False,
        "certificateRenewal": False,
        "printConfig": True,
        "dryRun": True,
        "imagePullPolicy": "Never",
        "skipPhases": ["addon", "post-upgrade"],
        "ignorePreflightErrors": ["CreateJob"],
        "patches": {"directory": "/patches"},
    }
    cp.configure(Upgrade={"apply": wanted})
    before = cp.files()
    done = cp.run("upgrade apply --config /config.yaml --dry-run=false")
    assert_printed(done.err, "[WARNING CreateJob]: could not create Job …: refused")
    assert "Found 1 potential version compatibility errors" in done.out
    assert "Configuration used:\n\tapiServer:" in done.out
    assert (tags(cp), addon_tags(cp), cp.runtime.images) == (["3.6.4-0", *["v1.35.1"] * 3], ["v1.12.1", "v1.34.0"], [])
    assert cp.yaml("manifests/kube-scheduler.yaml")["spec"]["priority"] == 1
    assert cp.changed_since(before) & before.keys() == {
        "tmp/kubeadm-upgraded-manifests1/etcd.yaml",
        *(f"manifests/{name}.yaml" for name in COMPONENTS[1:]),
    }


@pytest.mark.parametrize("responding", ["v1.34.0", "v1.35.0"])
def test_a_plan_halfway_starts_from_the_newest_api_server_whichever_responds(cp, responding):
    pod = json.loads(json.dumps(cp.api.objects[f"{PODS}/kube-apiserver-cp"]).replace("v1.34.0", "v1.35.0"))
    cp.api.put(f"{PODS}/kube-apiserver-first", pod | {"spec": pod["spec"] | {"nodeName": "first"}})
    cp.api.release = responding
    out = cp.warns("upgrade plan v1.35.0", "discovered: v1.34.0 on nodes [cp], v1.35.0 on nodes [first]. Please")
    assert "Cluster version: 1.35.0" in out
    assert "upgrade apply" not in out


def test_a_further_control_plane_follows_the_cluster_and_addons_wait_for_the_last(cp):
    cp.edit_cluster(kubernetesVersion="v1.35.0")
    pod = cp.api.objects[f"{PODS}/kube-apiserver-cp"]
    cp.api.put(f"{PODS}/kube-apiserver-last", pod | {"spec": pod["spec"] | {"nodeName": "last"}})
    cp.path("pki/front-proxy-ca.key").unlink()
    out = cp.ok("upgrade node")
    assert '[upgrade/control-plane] Upgrading your Static Pod-hosted control plane instance to version "v1.35.0"' in out
    assert "control plane instances [last] have not been upgraded" in out
    assert re.findall(r"External CA detected, (\S+)", out) == ["front-proxy-client"]
    assert (tags(cp), cp.systemctl, len(cp.runtime.images)) == (NEW, [], 7)
    assert cp.api.writes == [("PATCH", "/api/v1/nodes/cp")]
    del cp.api.objects[f"{PODS}/kube-apiserver-last"]
    cp.ok("upgrade node phase addon all")
    assert addon_tags(cp) == ["v1.13.1", "v1.35.0"]
    cp.api.refusals = {"configmaps/coredns": 500}
    assert cp.fails("upgrade apply phase addon all v1.35.0").endswith("addon/coredns: refused")


def test_a_worker_upgrades_only_its_kubelets_files(cp):
    shutil.rmtree(cp.path("manifests"))
    assert "this machine runs no control plane" in cp.fails(APPLY)
    cp.path("admin.conf").unlink()
    cp.api.refusals = {"kube-proxy": 403}
    cp.write("tmp/kubeadm-upgraded-manifests1/etcd.yaml")
    cp.install("v1.34.0")
    assert_printed(
        cp.warns("upgrade node", "Continuing without it"),
        """
        [upgrade] Reading configuration …
        [upgrade] Use …
        [upgrade/preflight] Running pre-flight checks
        [upgrade/preflight] Skipping prepull. Not a control plane node.
        [upgrade/control-plane] Skipping phase. Not a control plane node.
        [upgrade/kubeconfig] Skipping phase. Not a control plane node.
        [upgrade] Backing up kubelet config file …
        [patches] Applied patch of type … to target "kubeletconfiguration"
        [kubelet-start] Writing …/config.yaml"
        [upgrade/kubelet-config] The kubelet configuration for this node was successfully upgraded!
        [upgrade/addon] Skipping the addon/coredns phase. Not a control plane node.
        [upgrade/addon] Skipping the addon/kube-proxy phase. Not a control plane node.
        """,
    )
    assert (cp.api.writes, cp.systemctl, cp.runtime.images) == ([("PATCH", "/api/v1/nodes/cp")], [], [])
    assert not cp.path("tmp/kubeadm-upgraded-manifests1").exists()
    cp.install("v1.31.0")
    annotate_socket(cp)
    cp.warns("upgrade node", "Continuing without it")  # As upstream's, an older kubeadm does not refuse.
    cp.edit_cluster(kubernetesVersion="v1.31.0")
    cp.api.refusals = {}
    out = cp.ok("upgrade node")
    assert_printed(
        out,
        """
        [upgrade] Reading configuration from the cluster...
        [upgrade] FYI: …
        [preflight] Running pre-flight checks
        [preflight] Skipping prepull. Not a control plane node.
        [upgrade] Skipping phase. Not a control plane node.
        [upgrade] Skipping phase. Not a control plane node.
        [upgrade] Backing up kubelet config file …
        [kubelet-start] Writing …/config.yaml"
        [upgrade] The configuration for this node was successfully updated!
        [upgrade] Now you should go ahead …
        """,
    )
    assert lines(cp.ok("upgrade node config --kubelet-version v1.31.0"))[2:] == lines(out)[6:]


def test_an_upgrade_that_cannot_work_changes_no_file(cp):
    before = cp.files()
    cp.etcd.add(11, "other")
    cp.etcd.silent = {"https://192.0.2.11:2379"}
    for command, reason in {
        "apply": "Required arguments: [version]",
        "apply soon": "doesn't match patterns",
        "node config": 'required flag(s) "kubelet-version" not set',
        "node --kubeconfig /none": "couldn't create a Kubernetes client",
        "plan v1.34.0 -o odd": "unable to match a printer",
        "apply v1.35.0 -y": "not healthy: the status of member https://192.0.2.11:2379 is not available",
    }.items():
        assert reason in cp.fails(f"upgrade {command}")
    del cp.api.objects["/api/v1/nodes/cp"]
    for command in (APPLY, "upgrade node"):
        assert "failed to get corresponding node" in cp.fails(command)
    assert cp.files() == before


def test_a_quorum_of_etcd_is_enough_only_for_newer_releases():
    up, down = Status("a"), Status("b", failure="refused")
    full = Status("c", errors=("NOSPACE",))
    for release, members, is_refused in [
        ("v1.36.0", [up, up, down], True),
        ("v1.36.1", [up, up, down], False),
        ("v1.37.0", [up, up, down], False),
        ("v1.37.0", [up, down], True),
        ("v1.37.0", [up, full, down], True),
        ("v1.32.9", [full], False),
    ]:
        assert bool(objections(members, releases.parse(release))) == is_refused, (release, members)


def test_the_health_check_says_why_its_job_did_not_complete(cp):
    failed = [{"type": "Failed", "status": "True", "message": "backoff"}]
    ended = {"state": {"waiting": {"reason": "Quiet"}, "terminated": {"reason": "StartError", "message": "no user"}}}
    labels = {"batch.kubernetes.io/job-name": "upgrade-health-check-x"}
    for conditions, status, reason in (
        ([{"type": kind, "status": "False"} for kind in ("Complete", "Failed")], {}, "did not complete in 15s"),
        (failed, {}, "failed: backoff"),
        (failed, {"message": "evicted"}, "failed: evicted"),
        (failed, {"containerStatuses": [ended]}, "failed: StartError: no user"),
    ):
        cp.api.job_conditions = conditions
        cp.api.put(f"{PODS}/check", {"metadata": {"labels": labels}, "status": status})
        assert reason in cp.fails("upgrade plan")
        assert cp.api.names("jobs") == set()


def test_plan_shows_what_runs_and_what_would(cp):
    cp.edit_cluster(featureGates={"Gone": True, "PublicKeysECDSA": True, "RootlessControlPlane": False})
    cp.api.put("/api/v1/nodes/old", node("v1.30.0", "False"))
    cp.api.put("/api/v1/nodes/odd", node("odd"))
    done = cp.run("upgrade plan")
    assert_printed(done.err, "remote version is much newer: …; falling back to: stable-1.35")
    assert_printed(
        done.out.partition("\n\n")[0],
        """
        [preflight] Running pre-flight checks.
        [upgrade/config] Reading configuration …
        [upgrade/config] Use …
        [upgrade] Running cluster health checks
        [upgrade/config] Unknown feature gate flag: Gone
        [upgrade/config] The PublicKeysECDSA feature gate is deprecated …
        [upgrade] Fetching available versions to upgrade to
        [upgrade/versions] Cluster version: 1.34.0
        [upgrade/versions] kubeadm version: v1.35.0
        [upgrade/versions] Target version: v1.35.…
        [upgrade/versions] Latest version in the v1.34 series: v1.34.…
        [upgrade/versions] WARNING: kubelet v1.30.0 on old is too old for kube-apiserver v1.34.0
        """,
    )
    assert re.findall(r"kubeadm upgrade apply (v1\.\d+)", done.out) == ["v1.34", "v1.35"]
    plan = json.loads(cp.ok("upgrade plan v1.35.0 -o json"))
    (upgrade,) = plan["availableUpgrades"]
    assert [" ".join(row.values()) for row in upgrade["components"]] == [
        "kubelet odd v1.35.0 odd",
        "kubelet v1.30.0 v1.35.0 old",
        "kubelet v1.34.0 v1.35.0 cp",
        *(f"{name} v1.34.0 v1.35.0 cp" for name in COMPONENTS[1:]),
        "kube-proxy 1.34.0 v1.35.0",
        "CoreDNS v1.12.1 v1.13.1",
        "kubeadm v1.35.0 v1.35.0",
        "etcd 3.6.4-0 3.6.6-0 cp",
    ]
    assert [each["currentVersion"] for each in plan["configVersions"]] == ["v1alpha1", "v1beta1"]
    assert cp.ok("upgrade plan v1.34.0").endswith("kube-apiserver v1.34.0\n\n")
    del cp.api.objects[f"{MAPS}/kube-proxy"]
    cp.configure(Upgrade={"plan": {"etcdUpgrade": False, "allowRCUpgrades": True, "printConfig": True}})
    out = cp.warns("upgrade plan v1.34.0 --config /config.yaml", "Continuing without it")
    for text in (
        "Configuration used",
        "v1.34 series: v1.34.0",
        "-rc.1 --allow-release-candidate-upgrades",
        "kubelet.config",
    ):
        assert text in out
    assert "3.6.4-0" not in out


def test_a_foreign_program_is_not_upgraded(cp, monkeypatch):
    monkeypatch.setattr(replacement, "find", {"kube-scheduler": "/opt/scheduler"}.get)
    for command in (APPLY, "upgrade node"):
        assert "kube-scheduler is /opt/scheduler, which a new image does not change" in cp.fails(command)


def test_images_can_be_pulled_beforehand(cp):
    wanted = lines(cp.ok("config images list --kubernetes-version v1.35.0"))
    out = cp.ok("config images pull --kubernetes-version v1.35.0")
    assert lines(out) == [f"[config/images] Pulled {image}" for image in wanted]
    assert cp.runtime.images == wanted


def test_going_back_to_an_older_coredns_fails_its_checks_and_then_its_phase(cp):
    cp.install("v1.33.0")
    annotate_socket(cp)
    err = cp.fails("upgrade apply phase preflight v1.33.0 -y")
    assert re.findall(r"ERROR (\w+)", err) == ["CoreDNSUnsupportedPlugins", "CoreDNSMigration"]
    err = cp.fails("upgrade apply v1.33.0 -y --ignore-preflight-errors=all")
    assert "addon/coredns: unable to get list of changes to the configuration.: start version '1.12.1'" in err


def restore_into(cp, directory):
    """As in the guides, only the volume's hostPath changes."""
    cp.write(f"{directory}/member/db", "restored")
    manifest = cp.text("manifests/etcd.yaml")
    cp.write("manifests/etcd.yaml", manifest.replace("path: /var/lib/etcd\n", f"path: {directory}\n"))


def data_volume(cp):
    volumes = cp.yaml("manifests/etcd.yaml")["spec"]["volumes"]
    return next(each["hostPath"]["path"] for each in volumes if each["name"] == "etcd-data")


@pytest.mark.slow
@pytest.mark.parametrize("command", [APPLY, "upgrade node"])
def test_an_upgrade_refuses_to_return_etcd_to_its_old_data_unless_the_check_is_ignored(cp, command):
    restore_into(cp, "/var/lib/restored")
    before = cp.files()
    err = cp.fails(command)
    assert "[ERROR EtcdDataDir]" in err
    assert "Set etcd.local.dataDir to /var/lib/restored" in err
    assert cp.changed_since(before) == set()
    assert cp.run(f"{command} --ignore-preflight-errors=EtcdDataDir").code == 0
    assert data_volume(cp) == "/var/lib/etcd"


@pytest.mark.slow
@pytest.mark.parametrize("way", ["configuration", "patch", "link", "etcd stays"])
def test_an_upgrade_that_leaves_etcd_its_restored_data_passes(cp, way):
    restore_into(cp, "/var/lib/restored")
    flags = {"patch": "--patches=/patches", "etcd stays": "--etcd-upgrade=false"}.get(way, "")
    cp.write("/patches/etcd+merge.json", {"spec": {"volumes": cp.yaml("manifests/etcd.yaml")["spec"]["volumes"]}})
    if way == "configuration":
        cp.edit_cluster(etcd={"local": {"dataDir": "/var/lib/restored"}})
    if way == "link":
        shutil.rmtree(cp.path("/var/lib/etcd"))
        cp.path("/var/lib/etcd").symlink_to("restored")
    assert cp.run(f"{APPLY} {flags}").code == 0
    assert cp.text(f"{data_volume(cp)}/member/db") == "restored"


def test_v1_35_needs_the_kubelets_flags_in_their_usual_form(cp):
    path = "/var/lib/kubelet/kubeadm-flags.env"
    cp.write(path, f"# edited\n{cp.text(path)}")
    assert "does not contain the  expected prefix" in cp.fails("upgrade node phase post-upgrade")
    cp.path(path).unlink()
    assert "error backing up the kubelet env file" in cp.fails("upgrade node phase post-upgrade")


def test_diff_shows_only_the_lines_that_would_change(cp):
    assert lines(cp.ok("upgrade diff"))[2:] == []
    cp.configure(Upgrade={"diff": {"kubernetesVersion": "v1.35.0"}})
    changes = re.findall(r"(?m)^([-+]) +image: .*:(.*)", cp.ok("upgrade diff --config /config.yaml"))
    assert changes == [("-", "v1.34.0"), ("+", "v1.35.0")] * 3
    assert not re.search(r"(?m)^ ", cp.ok("upgrade diff v1.35.0"))
    assert tags(cp) == OLD


def test_addons_wait_for_this_machine_too(cp):
    assert "instances [cp] have not been upgraded" in cp.ok("upgrade apply phase addon all v1.35.0")
    assert cp.api.writes == []


def test_a_kubelet_may_end_up_three_lines_behind(cp):
    cp.api.put("/api/v1/nodes/old", node("v1.32.0"))
    cp.ok("upgrade apply phase preflight v1.35.0 -y")
    cp.api.put("/api/v1/nodes/old", node("v1.31.9"))
    assert "too old that have these versions [v1.31.9]" in cp.fails(APPLY)


def test_a_kubelet_configuration_needs_a_kind_and_a_version(cp):
    for text in ("[]", "kind: KubeletConfiguration", "apiVersion: kubelet.config.k8s.io/v1beta1"):
        cp.api.objects[f"{MAPS}/kubelet-config"]["data"]["kubelet"] = text
        assert "kind and apiVersion is mandatory" in cp.fails(APPLY)


def test_a_component_that_runs_but_is_not_ready_does_not_fail_an_upgrade(cp):
    cp.configure(Upgrade={"timeouts": {"upgradeManifests": "1s"}})
    cp.crashing_image = "kube-apiserver:v1.35.0"
    cp.unready_phase = "Running"
    cp.ok(f"{APPLY} --config /config.yaml")
    assert tags(cp) == NEW
