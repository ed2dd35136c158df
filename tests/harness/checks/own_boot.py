"""Checks that a machine and its pods show the machine's own boot, however a program asks."""

import re
import time

from harness.clusters.cluster import Cluster
from harness.processes.eventually import eventually

BOOT_ID = "/proc/sys/kernel/random/boot_id"
NESTED_PROC = ("unshare", "--map-root-user", "--pid", "--fork", "--mount-proc", "readlink", "/proc/self")
ROUNDING_S = 2
# It prints the boot ID, and then times that must lie between the boot and now.
QUESTIONS = f"""
cat {BOOT_ID}
ago() {{ echo $(( $(date +%s) - $1 )); }}
ago $(cut -d. -f1 /proc/uptime)
sed -n 's/^btime //p' /proc/stat
date +%s -d "$(uptime -s)"
date +%s -d "$(ps -o lstart= -p 1)"
ago $(ps -o etimes= -p 1)
"""
UNIT = "[Service]\nType=oneshot\nProtectKernelTunables=yes\nExecStart=/bin/sh -c 'sh /run/questions > /run/answers'\n"
CLOCKS = """
import ctypes, time
info = (ctypes.c_long * 32)()
ctypes.CDLL(None).sysinfo(info)
print(info[0], time.monotonic(), time.clock_gettime(time.CLOCK_BOOTTIME))
"""


def check_reboot(cluster: Cluster, machine: str, reboot: str = "reboot") -> None:
    """Reboot the machine, or with `kill` cut its power and start it again."""
    others = {cluster.on(name, "cat", BOOT_ID).strip() for name in (machine, "controlplane")}
    has_kernel_log = _maybe_write_kernel_log(cluster, machine, "of the old boot")
    began = time.time() - ROUNDING_S
    cluster("machine", reboot, machine)
    if reboot == "kill":
        cluster("machine", "start", machine)
    boot_id = cluster.on(machine, "cat", BOOT_ID).strip()
    assert len({boot_id, *others}) == 3

    for place, printed in _answers(cluster, machine).items():
        seen_id, *times = printed.split()
        assert (seen_id, len(times)) == (boot_id, 5), (place, printed)
        assert all(began <= int(each) <= time.time() + ROUNDING_S for each in times), (place, began, printed)
    uptimes = cluster.on(machine, "python3", "-c", CLOCKS).split()
    assert max(map(float, uptimes)) <= time.time() - began
    assert boot_id.replace("-", "") in cluster.on(machine, "journalctl", "--list-boots").splitlines()[-1]
    minute = cluster.on(machine, "who", "-b").split("system boot")[1].strip()
    assert began - 60 <= int(cluster.on(machine, "date", "+%s", "-d", minute)) <= time.time()
    history = [line.split()[0] for line in cluster.on(machine, "who", "-a", "/var/log/wtmp").splitlines()]
    assert history[-2:] == ["system" if reboot == "kill" else "run-level", "system"]
    if has_kernel_log:
        _maybe_write_kernel_log(cluster, machine, "of the new boot")
        log = cluster.on(machine, "dmesg")
        assert "of the old boot" not in log
        (stamp,) = re.findall(r"\[ *([\d.]+)\] of the new boot", log)
        assert float(uptimes[1]) <= float(stamp) <= time.time() - began
    else:
        eventually(lambda: "has no kernel log" in cluster.on(machine, "journalctl", "-k"))

    cluster.kubectl.wait(f"jsonpath={{.status.nodeInfo.bootID}}={boot_id}", f"node/{machine}")
    reboots = ("get", "events", "--namespace=default", "--field-selector=reason=Rebooted")
    eventually(lambda: f"Node {machine} has been rebooted, boot id: {boot_id}" in cluster.kubectl(*reboots))


def _maybe_write_kernel_log(cluster: Cluster, machine: str, text: str) -> bool:
    """Write to the machine's own log, which is a regular file. A device could be the host's log."""
    return cluster.typed(machine, f"if test -f /dev/kmsg; then echo {text} >>/dev/kmsg; echo yes; fi") == "yes\n"


def _answers(cluster: Cluster, machine: str) -> dict[str, str]:
    kubectl = cluster.kubectl
    container = {"name": "main", "image": "debian", "command": ["sh", "-c", f"{QUESTIONS}echo end; exec sleep 600"]}
    spec = {"nodeName": machine, "terminationGracePeriodSeconds": 1, "containers": [container]}
    kubectl.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "own-boot"}, "spec": spec})
    kubectl.wait("condition=Ready", "pod/own-boot")
    log = eventually(lambda: kubectl("logs", "own-boot"), lambda text: text.endswith("end\n"))
    cluster("ssh", machine, "--", "cat > /run/questions", stdin=QUESTIONS)
    cluster("ssh", machine, "--", "cat > /run/systemd/system/questions.service", stdin=UNIT)
    cluster.on(machine, "systemctl", "start", "questions")
    answers = {
        "ssh": cluster.on(machine, "sh", "/run/questions"),
        "ssh from a machine": cluster.on("controlplane", "ssh", machine, "sh /run/questions"),
        "unit": cluster.on(machine, "cat", "/run/answers"),
        "pod": log.removesuffix("end\n"),
        "exec": kubectl("exec", "own-boot", "--", "sh", "-c", QUESTIONS),
    }
    kubectl("delete", "pod", "own-boot")
    return answers
