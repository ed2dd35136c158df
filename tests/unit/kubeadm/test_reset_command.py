"""What `kubeadm reset` deletes, and what it must keep."""

import errno
import os
import re

import pytest

from harness.clusters.kubeadm_machine import (
    assert_printed,
    lines,
)
from kubette.kernel import syscalls

pytestmark = pytest.mark.root

DATA = "/var/lib/etcd/member/db"


def show_mounts(machine, *points):
    machine.write("/proc/self/mountinfo", "".join(f"2 1 0:5 / {point} rw - tmpfs tmpfs rw\n" for point in points))


def test_reset_leaves_etcd_and_deletes_only_what_kubeadm_made(cp):
    kept = {"tmp/backup", "audit.yaml", "/var/lib/volume/file"}
    for name in kept:
        cp.write(name)
    cp.path("/var/lib/kubelet/link").symlink_to("../volume")
    show_mounts(cp, "/var/lib/kubelet", "/var/lib/kubelet/pods/a", "/var/lib/kubelet2/b")
    cp.etcd.add(11, "other")
    done = cp.run("reset", "Y\n")
    assert done.code == 0
    assert_printed(done.err, "[reset] WARNING: Changes made to this host … will be reverted.")
    assert_printed(
        done.out,
        """
        [reset] Reading configuration …
        [reset] Use 'kubeadm init phase upload-config …
        [reset] Are you sure you want to proceed? [y/N]: [preflight] Running pre-flight checks
        [reset] Deleted contents of the etcd data directory: /var/lib/etcd
        [reset] Stopping the kubelet service
        [reset] Unmounting mounted directories in "/var/lib/kubelet"
        [reset] Deleting contents of directories: [/etc/kubernetes/manifests /var/lib/kubelet /etc/kubernetes/pki]
        [reset] Deleting files: [/etc/kubernetes/admin.conf … /etc/kubernetes/scheduler.conf]
        The reset process does not perform cleanup …
        network filtering rules …
        For information …
        https://…
        """,
    )
    assert cp.files().keys() == kept
    assert list(cp.path("/var/lib/kubelet").iterdir()) == []
    assert (list(cp.etcd.members), cp.runtime.pods, cp.systemctl) == ([11], {}, ["stop kubelet"])
    assert cp.etcd.urls == ["https://127.0.0.1:2379", "https://192.0.2.10:2379"]
    assert cp.unmounted == [("/var/lib/kubelet/pods/a", syscalls.MNT_DETACH)]


def test_a_member_leaves_etcd_although_its_manifest_was_moved_away(cp):
    cp.etcd.add(11, "other")
    cp.path("manifests/etcd.yaml").unlink()
    cp.run("reset --force")
    assert list(cp.etcd.members) == [11]


def test_nothing_is_reset_without_consent_or_in_a_dry_run(cp):
    before = cp.files()
    assert "won't proceed" in cp.fails("reset")
    cp.configure(Init={})
    assert "no ResetConfiguration found" in cp.fails("reset -f --config /config.yaml")
    cp.configure(Reset={"unmountFlags": ["SOON"]})
    assert "unknown unmount flag SOON" in cp.fails("reset -f --config /config.yaml")
    cp.configure(Reset={"dryRun": True})
    out = cp.ok("reset --config /config.yaml")
    assert out == cp.ok("reset --dry-run")
    assert re.findall(r"\[dryrun\] Would (\w+ \w+)", out) == [
        "remove the",
        "delete contents",
        "stop the",
        "unmount mounted",
        "remove Kubernetes",
        "delete contents",
        "delete files",
    ]
    assert (cp.files(), cp.systemctl, cp.etcd.urls, cp.runtime.pods) == (before, [], [], {"web": "running"})


def test_a_configuration_chooses_what_is_deleted(cp):
    cp.write("tmp/backup")
    show_mounts(cp, "/var/lib/kubelet/a")
    cp.configure(
        Reset={
            "force": True,
            "cleanupTmpDir": True,
            "certificatesDir": "/etc/kubernetes/pki/etcd",
            "skipPhases": ["remove-etcd-member"],
            "unmountFlags": ["MNT_FORCE", "UMOUNT_NOFOLLOW"],
            "criSocket": "unix:///none",
        }
    )
    assert_printed(
        cp.run("reset --config /config.yaml").err,
        """
        [reset] Failed to remove containers: failed to create new CRI runtime service: …
        [reset] WARNING: Cleaning a non-default certificates directory: "/etc/kubernetes/pki/etcd"
        """,
    )
    assert {os.path.dirname(name) for name in cp.files()} == {"pki", "/var/lib/etcd/member"}
    assert cp.unmounted == [("/var/lib/kubelet/a", 9)]


def test_the_last_member_stays_in_etcd_and_an_empty_cert_dir_names_nothing(cp):
    before = cp.files()
    cp.ok("reset phase remove-etcd-member")
    assert (cp.changed_since(before), list(cp.etcd.members)) == ({DATA}, [10])
    assert cp.run("reset phase cleanup-node --cert-dir=").code == 0
    assert cp.path("pki/ca.key").exists()


def test_a_machine_that_is_cut_off_is_reset_with_warnings(cp):
    cp.api.refusals = {"GET": 500}
    cp.systemctl_result = (1, "no bus")
    cp.runtime.failures = {"RemovePodSandbox": ("DEADLINE_EXCEEDED", "late")}
    assert_printed(
        cp.run("reset -f").err,
        """
        [reset] Unable to fetch the kubeadm-config ConfigMap from cluster: failed to get config map: refused
        [reset] No kubeadm config, using etcd pod spec to get data directory
        [reset] The kubelet service could not be stopped by kubeadm: […no bus]
        [reset] Please ensure kubelet is stopped manually
        [reset] Failed to remove containers: failed to remove pod web: late
        """,
    )
    assert cp.files() == {}


def test_no_data_is_deleted_on_a_guess(blank):
    blank.write(DATA)
    blank.write("manifests/etcd.yaml", "spec: {}")
    assert lines(blank.run("reset phase remove-etcd-member").out) == [
        "[reset] No etcd config found. Assuming external etcd",
        "[reset] Please, manually reset etcd to prevent further issues",
    ]
    assert DATA in blank.files()


def test_a_volume_that_stays_mounted_keeps_its_files(blank, monkeypatch):
    def busy(*_):
        raise OSError(errno.EBUSY, "busy")

    monkeypatch.setattr(syscalls, "umount", busy)
    blank.write("/var/lib/disk/volume/file")
    blank.path("/var/lib/kubelet").symlink_to("disk")
    show_mounts(blank, "/var/lib/disk/volume")
    assert "busy" in blank.fails("reset phase cleanup-node")
    assert list(blank.files()) == ["/var/lib/disk/volume/file"]


def test_a_member_that_cannot_be_removed_is_left_to_the_user(cp, monkeypatch):
    async def leave(*_):
        raise TimeoutError("no quorum")

    monkeypatch.setattr("kubette.kubeadm.control_plane.etcd_members.leave", leave)
    cp.warns("reset -f", "Failed to remove etcd member: no quorum, please manually remove")
    assert cp.files() == {}
