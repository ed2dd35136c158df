"""Pure: our programs by upstream's names, and the script that starts one of them.

They are not console scripts of the package, because they must not hide the host's own `systemctl` or `etcd`. They take
precedence only on a cluster's machines (`machines/disk/programs.py`). Only `kubette` is installed for the host's user.
"""

import shlex

# Name → `module:function`, where the function takes the arguments without the program's name and returns the exit code.
COMPONENTS = {
    "etcd": "kubette.etcd.__main__:main",
    "etcdctl": "kubette.etcdctl.__main__:main",
    "etcdutl": "kubette.etcdctl.etcdutl:main",
    "kube-apiserver": "kubette.kube_apiserver.__main__:main",
    "kube-controller-manager": "kubette.kube_controller_manager.__main__:main",
    "kube-scheduler": "kubette.kube_scheduler.__main__:main",
    "kubelet": "kubette.kubelet.__main__:main",
    "hollow-nodes": "kubette.kubelet.hollow.__main__:main",
    "kube-proxy": "kubette.kube_proxy.__main__:main",
    "coredns": "kubette.cluster_dns.__main__:main",
    "kubeadm": "kubette.kubeadm.__main__:main",
    "containerd": "kubette.runtime.__main__:main",
    "kubette-runc": "kubette.runtime.launcher:main",
    "kubette-catalogue": "kubette.runtime.for_containerd.registry:main",
    "crictl": "kubette.runtime.crictl.program:main",
    "kubette-init": "kubette.init.__main__:main",
}
# These programs talk to a machine's PID 1, and are useless elsewhere.
OF_INIT = {
    "systemctl": "kubette.init.commands.systemctl:main",
    "journalctl": "kubette.init.commands.journalctl:main",
    "service": "kubette.init.commands.service:main",
    "hostnamectl": "kubette.init.commands.hostnamectl:main",
    "systemd-run": "kubette.init.commands.systemd_run:main",
    "systemd-cat": "kubette.init.commands.systemd_cat:main",
}
# Our ctr works only with our runtime, so it must not hide the real one on a host.
PROGRAMS = COMPONENTS | OF_INIT | {"ctr": "kubette.runtime.ctr:main"}
# On a machine, PID 1 forks these commands (`init/warm_commands.py`). Those of init start quickly by themselves.
FORKED_COMMANDS = ("etcdctl", "etcdutl", "crictl", "ctr", "kubeadm", "kubelet", "etcd")
# The temporary member with which a backup or a restore reads a snapshot has this flag.
SCRATCH_ETCD_FLAG = "--initial-cluster-token=scratch"
CALLER_VARIABLE = "KUBETTE_FORKED_FOR"  # Such a fork has this first in its environment, with the ID of its script.
WARM_CLIENT = "kubette.init.commands.warm_client:exit_if_run_by_init"

SHEBANG_BYTES_MAX = 127  # Kernels before 5.1 truncate a longer line.
HEAD_BYTES = 4096


def fits_shebang(python: str) -> bool:
    return " " not in python and len(f"#!{python} -I".encode()) <= SHEBANG_BYTES_MAX


def shebang(python: str) -> str:
    """Return the first lines of a script for `python`. A long path, or one with a space, must go through sh.

    -I ignores variables such as PYTHONHOME, which a pod brings along into its node. The real programs read none.
    """
    if fits_shebang(python):
        return f"#!{python} -I"
    # For sh this is a command, for Python a string.
    return f"#!/bin/sh\n'''exec' {shlex.quote(python)} -I \"$0\" \"$@\"\n' '''"


def script(target: str, python: str) -> str:
    """Return the program `target` (`module:function`) as a file to execute."""
    module, _, function = target.partition(":")
    return (
        f"{shebang(python)}\nimport sys\n\n{_call_of_init(target)}from {module} import {function}\n\n"
        f"if __name__ == '__main__':\n    sys.exit({function}())\n"
    )


def _call_of_init(target: str) -> str:
    """Return the lines that let a machine's PID 1 run a command. They come before the program's own imports."""
    module, _, function = WARM_CLIENT.partition(":")
    for name in FORKED_COMMANDS:
        if PROGRAMS[name] == target:
            return f"from {module} import {function}\n\n{function}({name!r})\n"
    return ""


def is_script_of(content: bytes, target: str) -> bool:
    """Return whether a file with this content starts the program `target`.

    Its name alone proves nothing: a user may have put the real etcd in its place.
    """
    head = content[:HEAD_BYTES]
    return head.startswith(b"#!") and b"from " + target.partition(":")[0].encode() + b" import" in head
