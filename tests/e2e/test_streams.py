"""What happens to a process in a container when the input of exec or attach ends, or the client goes away."""

import os
import subprocess

import pytest

from e2e.test_workloads import pod
from harness.eventually import eventually
from harness.kubectl import Kubectl

pytestmark = pytest.mark.style("kubeadm")

PROTOCOLS = ("websocket", "spdy")


def environment(kubectl: Kubectl, protocol: str) -> dict[str, str]:
    """What makes kubectl use one of its two streaming protocols."""
    uses_websocket = str(protocol == "websocket").lower()
    return {**os.environ, "KUBECONFIG": str(kubectl.kubeconfig), "KUBECTL_REMOTE_COMMAND_WEBSOCKETS": uses_websocket}


def test_an_exec_outlives_its_client_and_reads_the_end_of_its_input(kubectl: Kubectl) -> None:
    kubectl.apply(pod("idle", command=["sleep", "1000"], terminationGracePeriodSeconds=0))
    kubectl.wait("condition=Ready", "pod/idle")
    # `cat` returns only when the client has gone.
    script = "read first; echo started; rest=$(cat); echo to nobody; echo $rest >>/tmp/got"
    command = kubectl.command("exec", "-i", "idle", "--", "sh", "-c", script)
    for protocol in PROTOCOLS:
        pipe = subprocess.PIPE
        with subprocess.Popen(command, env=environment(kubectl, protocol), stdin=pipe, stdout=pipe) as client:
            assert client.stdin is not None
            assert client.stdout is not None
            # One write, so that the second line has arrived when the first is answered.
            client.stdin.write(f"first\n{protocol}\n".encode())
            client.stdin.flush()
            assert client.stdout.readline() == b"started\n"
            client.kill()
    eventually(lambda: set(kubectl.exec("idle", "cat /tmp/got || true").split()) == set(PROTOCOLS))


def test_an_attach_ends_with_its_input_when_the_container_keeps_stdin_open(kubectl: Kubectl) -> None:
    reader = pod("reader", command=["sh", "-c", "cat; echo closed"], terminationGracePeriodSeconds=0)
    reader["spec"]["containers"][0]["stdin"] = True
    kubectl.apply(reader)
    kubectl.wait("condition=Ready", "pod/reader")
    command = kubectl.command("attach", "-i", "reader")
    for protocol in PROTOCOLS:
        line = f"{protocol}\n".encode()
        subprocess.run(command, env=environment(kubectl, protocol), input=line, timeout=30, check=True)
    eventually(lambda: kubectl("logs", "reader").split() == list(PROTOCOLS))
