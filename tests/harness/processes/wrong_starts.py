"""Starts one program with a wrong flag or file, and returns how it ends. wrong_starts.yaml has upstream's outcomes."""

import base64
import contextlib
import os
import re
import subprocess
import sys
from pathlib import Path

import yaml

from harness.processes import warm_programs
from harness.tls import pki

RECORDED = Path(__file__).with_suffix(".yaml")
RELEASE = "v1.34.3"
# Nothing listens on port 1.
_RIGHT_FLAGS = {
    "kubelet": "--root-dir={0}/root --cert-dir={0}/root/pki --kubeconfig=good.conf --config=kubelet.yaml",
    "kube-scheduler": "--kubeconfig=good.conf --bind-address=127.0.0.1 --tls-cert-file=good.crt "
    "--tls-private-key-file=good.key",
    "kube-controller-manager": "--kubeconfig=good.conf --bind-address=127.0.0.1 --tls-cert-file=good.crt "
    "--tls-private-key-file=good.key",
    "kube-apiserver": "--etcd-servers=https://127.0.0.1:1 --bind-address=127.0.0.1 --advertise-address=192.0.2.1 "
    "--tls-cert-file=good.crt --tls-private-key-file=good.key --service-account-key-file=good.key "
    "--service-account-signing-key-file=good.key --service-account-issuer=https://issuer.test "
    "--service-cluster-ip-range=10.96.0.0/16",
    "kube-proxy": "--kubeconfig=good.conf --conntrack-max-per-core=0",
}


def program_and_release(section: str) -> tuple[str, str]:
    """Read the name of a section. It is a program, and may be followed by another release."""
    program, _, release = section.partition(" ")
    return program, release or RELEASE


def write_files(directory: Path) -> None:
    """Write the right and the wrong files that the cases name. No file is called `none`."""
    authority = pki.Authority(directory, "ca")
    for name, years in (("good", (2020, 2100)), ("old", (2020, 2021))):
        issued = authority.issue(name, years=years)
        Path(issued.cert).rename(directory / f"{name}.crt")
        Path(issued.key).rename(directory / f"{name}.key")
    good = """apiVersion: v1
kind: Config
current-context: here
contexts: [{name: here, context: {cluster: one, user: me}}]
clusters: [{name: one, cluster: {server: "https://127.0.0.1:1", certificate-authority: ca.crt}}]
users: [{name: me, user: {client-certificate: good.crt, client-key: good.key}}]
"""
    kubelet = "apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\n"
    kubelet += f"containerRuntimeEndpoint: unix://{directory}/none\npodLogsDir: {directory}/logs\n"
    junk = base64.b64encode(b"junk").decode()
    files = {
        "empty": "",
        "junk": "junk\n",
        "syntax": "a: b\nc: d: e\n",
        "other-kind": "apiVersion: v9\nkind: Other\n",
        "kubelet.yaml": kubelet,
        "kubelet-type.yaml": kubelet + "clusterDNS: 10.96.0.10\n",
        "kubelet-duration.yaml": kubelet + "syncFrequency: soon\n",
        "kubelet-needs.yaml": kubelet + "featureGates: {MatchLabelKeysInPodTopologySpread: false}\n",
        "kubelet-values.yaml": kubelet + "failCgroupV1: false\ncpuCFSQuotaPeriod: 5s\n",
        "bundle.crt": (directory / "good.crt").read_text() + (directory / "ca.crt").read_text(),
        "good.conf": good,
        "no-context.conf": good.replace("context: here", "context: there"),
        "no-cluster.conf": good.replace("cluster: one", "cluster: two"),
        "no-server.conf": good.replace("server:", "srever:"),
        "no-ca.conf": good.replace("ca.crt", "none"),
        "no-pair.conf": good.replace("good.", "none."),
        "no-key.conf": good.replace("client-key", "key"),
        "junk-ca.conf": good.replace(": ca.crt", f"-data: {junk}"),
        "junk-cert.conf": good.replace(": good.crt", f"-data: {junk}"),
        "base64.conf": good.replace(": ca.crt", "-data: abcd*efg"),
        "mismatch.conf": good.replace("good.key", "old.key"),
        "old.conf": good.replace("good.", "old."),
        "insecure.conf": good.replace("ca.crt", "ca.crt, insecure-skip-tls-verify: true"),
        "shape.conf": good.replace("users: [", "users: {a: b}\nothers: ["),
        "url.conf": good.replace(":1", ":port"),
    }
    for name, text in files.items():
        (directory / name).write_text(text)
    (directory / "directory").mkdir()


def ours(program: str) -> list[str]:
    return [sys.executable, "-m", f"kubette.{program.replace('-', '_')}"]


def outcome(command: list[str], section: str, flags: str, directory: Path, timeout_s: float = 30) -> str:
    """Return the exit code and the last line that is no warning or progress."""
    program, release = program_and_release(section)
    log = directory / "output"
    log.unlink(missing_ok=True)
    words = [*_RIGHT_FLAGS[program].format(directory).split(), *flags.split()]
    with contextlib.chdir(directory):
        process = warm_programs.start([*command, *words], log, {**os.environ, "KUBETTE_KUBERNETES_VERSION": release})
    try:
        code = process.wait(timeout_s)
    except subprocess.TimeoutExpired:
        process.kill()
        process.wait()
        return "keeps running"
    text = log.read_text().replace(str(directory), "DIR")
    text = re.sub(r' in scheme \\?"\S+\.go:\d+\\?"', "", text)  # That is a position in upstream's source.
    lines = [line for line in re.split(r"\n(?!\t| >)", text) if line.strip() and not re.match(r"[IW]\d{4} ", line)]
    last = next((line for line in lines if line.startswith(("Error: ", "panic: "))), lines[-1] if lines else "")
    return f"{code} " + re.sub(r"^([EF])\d{4} [^\]]*\]", r"\1", last)


def recorded() -> dict[str, dict[str, str]]:
    return yaml.safe_load(RECORDED.read_text())


def record(outcomes: dict[str, dict[str, str]]) -> None:
    RECORDED.write_text(yaml.safe_dump(outcomes, width=10_000, sort_keys=False))
