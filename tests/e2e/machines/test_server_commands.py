"""A machine takes the commands that guides type on a Debian server, and none of them changes the host."""

import contextlib
import dataclasses
import shlex
import shutil
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from harness.clusters.cluster import Cluster
from harness.processes import users

pytestmark = [pytest.mark.root, pytest.mark.needs("useradd")]

USER = "kubette-server"
MACHINE = "controlplane"
DROP_IN = "/usr/lib/systemd/system/kubelet.service.d/10-kubeadm.conf"
PACKAGE = r"""set -e
mkdir -p p/DEBIAN p/usr/share/doc/greeter p/usr/share/man/man1 p/usr/share/locale/de/LC_MESSAGES p/lib/systemd/system
touch p/usr/share/man/man1/greeter.1 p/usr/share/locale/de/LC_MESSAGES/greeter.mo
printf 'Package: greeter\nVersion: 1\nArchitecture: all\nMaintainer: m\nDescription: d\n' >p/DEBIAN/control
echo 'Depends: libc6 (>= 2), kubelet' >>p/DEBIAN/control
printf '[Service]\nExecStart=sleep 600\n[Install]\nWantedBy=multi-user.target\n' >p/lib/systemd/system/greeter.service
printf '#!/bin/sh -e\ndeb-systemd-helper enable greeter.service\ndeb-systemd-invoke start greeter\n' >p/DEBIAN/postinst
chmod +x p/DEBIAN/postinst
dpkg-deb --build p greeter.deb
dpkg -i greeter.deb
"""


@contextlib.contextmanager
def cluster_of(owner: str, new_cluster: Callable[..., Cluster]) -> Iterator[Cluster]:
    """`nobody` has no subordinate IDs, and USER has them."""
    with contextlib.ExitStack() as stack:
        prefix = () if owner == "root" else users.as_nobody()
        if owner == USER:
            stack.enter_context(users.temporary(USER))
            prefix = ("/usr/bin/env", "runuser", "-u", USER, "--", "env", "-C", "/")
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        shutil.chown(directory, owner)
        cluster = new_cluster(owner, directory, as_user=prefix)
        stack.callback(setattr, cluster, "as_user", ())
        stack.callback(cluster.remove)
        yield cluster


@pytest.fixture(scope="module", params=["root", *(pytest.param(u, marks=pytest.mark.long) for u in (USER, "nobody"))])
def server(request: pytest.FixtureRequest, new_cluster: Callable[..., Cluster]) -> Iterator[Cluster]:
    with cluster_of(request.param, new_cluster) as cluster:
        mounts = [f"--mount={__file__}:/usr/{path}/mounted:ro" for path in ("local/share/new", "share/dpkg")]
        cluster.up("--machines-only", "--workers=0", *mounts)
        yield cluster


def test_changes_last_through_a_reboot_and_leave_the_host_alone(server: Cluster) -> None:
    changes = [
        "install /usr/bin/true /usr/local/sbin/kubette-test",
        f"echo '# mine' | tee -a {DROP_IN} /etc/hosts",
        "rm /usr/bin/tac /etc/environment /etc/skel/.bashrc",
        "systemctl disable kubelet",
        "echo net.ipv4.tcp_fin_timeout=33 >/etc/sysctl.d/k8s.conf",
        "echo overlay >/etc/modules-load.d/k8s.conf",
    ]
    server.typed(MACHINE, " && ".join(changes))
    server("machine", "reboot", MACHINE)
    server.typed(MACHINE, "systemctl start sysinit.target && kubette-test && lsmod | grep overlay")
    assert server.typed(MACHINE, f"tail -qn1 {DROP_IN} /etc/hosts") == "# mine\n# mine\n"
    assert server.typed(MACHINE, "sysctl -n net.ipv4.tcp_fin_timeout") == "33\n"
    server.refused(MACHINE, "ls /usr/bin/tac || ls /etc/environment || systemctl is-enabled kubelet")
    server.typed(MACHINE, "ls /usr/local/share/new/mounted /usr/share/dpkg/mounted && cp .bashrc /etc/skel")
    assert Path("/usr/bin/tac").exists()
    assert not Path("/usr/local/sbin/kubette-test").exists()


def test_swap_is_listed_on_the_machine_and_never_reaches_the_host(server: Cluster) -> None:
    server.typed(MACHINE, "for name in /swap-a /swap-b; do fallocate -l 2M $name && chmod 600 $name; done")
    assert "read swap header failed" in server.refused(MACHINE, "swapon /swap-a")
    server.typed(MACHINE, "mkswap /swap-a && mkswap /swap-b && swapon /swap-a /swap-b")
    assert "/swap-a" not in Path("/proc/swaps").read_text()
    server.typed(MACHINE, "swapoff /swap-a && grep swap-b /proc/swaps")
    assert server.typed(MACHINE, "swapon --show=name,prio") == "NAME    PRIO\n/swap-b   -3\n"
    server.typed(MACHINE, "swapoff -a && ! grep swap-b /proc/swaps")


def test_the_doctor_reads_the_private_files_of_other_accounts(server: Cluster) -> None:
    if server.name == "nobody":
        pytest.skip("a machine without subordinate IDs has no other accounts")
    path = "/etc/kubernetes/manifests/private.yaml"
    server.typed(MACHINE, f"echo 'kind: Teapot' >draft && install -D -m 600 -o 1234 draft {path}")
    report = server.run("doctor").stdout
    server.typed(MACHINE, f"rm {path}")
    assert 'got kind "Teapot"' in report


def test_a_login_has_no_rights_over_the_hosts_kernel(server: Cluster) -> None:
    server.refused(MACHINE, "test -w /proc/sys/vm/swappiness")
    assert "Module no-such not found" in server.refused(MACHINE, "modprobe no-such")
    if server.name == "root":
        assert "sys_module" not in server.typed(MACHINE, "setpriv --dump")


def test_pid_1_forks_a_command_so_that_its_script_imports_nothing_of_it(server: Cluster) -> None:
    printed = server.typed(MACHINE, "kubette-python -X importtime /usr/bin/etcdctl version")
    assert "etcdctl version: 3." in printed
    assert "kubette.init.commands.warm_client" in printed
    assert "kubette.etcdctl" not in printed


def test_sysctl_remembers_a_host_wide_setting_and_says_that_it_has_no_effect(server: Cluster) -> None:
    of_host = Path("/proc/sys/vm/stat_interval")
    before = of_host.read_text()
    for value in (7, 8):
        said = server.typed(MACHINE, f"echo vm.stat_interval={value} | tee /etc/sysctl.d/tuning.conf | sysctl -p -")
        assert said.startswith(f"vm.stat_interval = {value}\nsysctl: vm.stat_interval belongs to the host")
    assert "Invalid argument" in server.refused(MACHINE, "sysctl -w vm.stat_interval=often")
    assert server.typed(MACHINE, "sysctl -n vm.stat_interval") == "8\n"
    server.refused(MACHINE, "sysctl -w vm.no_such=1")
    assert server.typed(MACHINE, "sysctl kernel.ostype=Other 2>/dev/null; sysctl -n kernel.ostype").endswith("Linux\n")
    server("machine", "reboot", MACHINE)
    assert server.typed(MACHINE, "systemctl start sysinit.target && sysctl -n vm.stat_interval") == "8\n"
    assert of_host.read_text() == before


@pytest.mark.skipif(not shutil.which("deb-systemd-helper"), reason="the host is not of Debian's family")
def test_packages_of_the_host_of_kubernetes_and_from_files_go_together(server: Cluster) -> None:
    said = server.typed(MACHINE, "apt-get install -y apt-transport-https bash kubelet")
    version = server.typed(MACHINE, "dpkg-query --show bash").split()[1]
    assert f"bash is already the newest version ({version})." in said
    assert "warning" not in server.typed(MACHINE, PACKAGE)
    assert server.typed(MACHINE, "systemctl is-active greeter") == "active\n"
    server.typed(MACHINE, "apt-get purge -y greeter kubeadm && ! test -e /usr/bin/kubeadm")
    server.typed(MACHINE, "apt-get install -y kubeadm ./greeter.deb && test -x /usr/bin/kubeadm")


@pytest.mark.skipif(not shutil.which("deb-systemd-helper"), reason="the host is not of Debian's family")
def test_a_package_does_not_replace_the_programs_that_spare_the_host(server: Cluster) -> None:
    programs = "sbin/swapoff sbin/modprobe sbin/reboot bin/ssh"
    # A later version moves its programs into /usr, as Debian 13's packages do.
    for version, prefix in ((1, ""), (2, "/usr")):
        control = f"Package: tools\nVersion: {version}\nArchitecture: all\nMaintainer: m\nDescription: d"
        steps = [
            f"mkdir -p t{version}/DEBIAN t{version}{prefix}/sbin t{version}{prefix}/bin",
            f"echo '{control}' >t{version}/DEBIAN/control",
            f"for name in {programs}; do echo packaged >t{version}{prefix}/$name; done",
            f"dpkg-deb --build t{version} tools.deb",
            "dpkg --force-overwrite -i tools.deb",
            f"for name in {programs}; do grep -q kubette /usr/$name || exit 1; done",
        ]
        server.typed(MACHINE, " && ".join(steps))
    assert server.typed(MACHINE, "cat /usr/sbin/swapoff.distrib") == "packaged\n"


def test_an_account_may_do_what_sudoers_allows(server: Cluster) -> None:
    if server.name == "nobody":
        assert "/etc/subuid" in server.refused(MACHINE, "sudo -u daemon true")
        return

    def as_ann(line: str) -> str:
        return f"su - ann -c {shlex.quote(line)}"

    server.typed(MACHINE, "useradd -m ann && echo ann:secret | chpasswd")
    assert "new user: name=ann" in server.typed(MACHINE, "journalctl -t useradd")
    assert server.typed(MACHINE, "sudo -u ann whoami") == "ann\n"
    said = server.refused(MACHINE, as_ann("systemctl is-active containerd && systemctl stop containerd"))
    assert (
        said == "active\nFailed to stop containerd.service: Access denied\n"
        "See system logs and 'systemctl status containerd.service' for details.\n"
    )
    assert "ann is not in the sudoers file." in server.refused(MACHINE, as_ann("echo secret | sudo -S true"))
    server.typed(MACHINE, "usermod -aG sudo ann")
    assert "3 incorrect password attempts" in server.refused(MACHINE, as_ann("yes | sudo -S true"))
    assert server.typed(MACHINE, as_ann("echo secret | sudo -Sp '' true && sudo -n whoami")) == "root\n"
    server.typed(MACHINE, "echo 'ann ALL=NOPASSWD: ALL' >/etc/sudoers.d/ann")
    code, shown = server.on_terminal(MACHINE, as_ann("sudo -i"), "echo $USER-$SUDO_USER >/dev/tty; exit 7\n")
    assert (code, "root-ann" in shown) == (7, True)


@pytest.mark.long
def test_forks_and_rollbacks_include_usr(server: Cluster) -> None:
    server.typed(MACHINE, "echo kept >/usr/share/note && rm /usr/bin/nl")
    server("checkpoint", "before")
    server.typed(MACHINE, "echo lost >/usr/share/note && rm /usr/bin/cat")
    server("rollback", "before")
    server("fork", "copy")
    copy = dataclasses.replace(server, name="copy")
    try:
        for cluster in (server, copy):
            assert cluster.typed(MACHINE, "! test -e /usr/bin/nl && cat /usr/share/note") == "kept\n"
    finally:
        copy("down", "--purge")


MOUNT_BELOW_USR = "mount -t tmpfs -o mode=755 tmpfs /usr/lib/apt && touch /usr/lib/apt/seen"
HOME_ON_OVERLAY = "mkdir l u w && mount -t overlay -o lowerdir=l,upperdir=u,workdir=w overlay $PWD"


@pytest.mark.long
@pytest.mark.parametrize(
    ("owner", "change", "check"),
    [
        ("root", MOUNT_BELOW_USR, "test -e /usr/lib/apt/seen && ! test -w /usr/lib/apt && touch /usr/lib/new"),
        ("nobody", MOUNT_BELOW_USR, f"test -e /usr/lib/apt/seen && touch /usr/bin/new {DROP_IN}"),
        ("root", HOME_ON_OVERLAY, "! test -w /usr/bin && bash -lic true | grep read-only"),
    ],
)
def test_other_hosts_get_as_much_as_their_kernel_allows(
    owner: str, change: str, check: str, new_cluster: Callable[..., Cluster]
) -> None:
    command = ["unshare", "--mount", "sh", "-c", f"{change} && echo ready && read -r _"]
    with (
        cluster_of(owner, new_cluster) as cluster,
        subprocess.Popen(command, cwd=cluster.directory, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder,
    ):
        assert holder.stdout.readline() == b"ready\n"
        cluster.as_user = ("nsenter", f"--mount=/proc/{holder.pid}/ns/mnt", *cluster.as_user)
        try:
            cluster.up("--workers=0")
            cluster.typed(MACHINE, f"touch /usr/local/sbin/new && apt-get install -y bash && {check}")
        finally:
            cluster("down", "--purge")
