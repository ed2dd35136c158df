"""The stand-in images have the commands that people use them for, whatever the host has."""

import shlex

import pytest

from harness.processes.eventually import eventually
from harness.processes.kubectl import Kubectl

pytestmark = pytest.mark.style("kubeadm")


def _start(kubectl: Kubectl, image: str, *command: str) -> None:
    kubectl("run", "tools", f"--image={image}", "--command", "--", *command)
    kubectl.wait("condition=Ready", "pod/tools")


def _stand_in(module: str, name: str, words: str) -> str:
    """Return the command that runs a stand-in, even if this host has the real program."""
    script = f"import sys; from kubette.runtime.stand_ins import {module}; sys.exit({module}.{name}())"
    return f"kubette-python -c {shlex.quote(script)} {words}"


def test_python_has_both_its_names(kubectl: Kubectl) -> None:
    _start(kubectl, "python:3.12-slim", "python", "-c", "import time; time.sleep(600)")
    assert kubectl.exec("tools", "/usr/local/bin/python -c 'print(1)'; python3 -c 'print(2)'").split() == ["1", "2"]


def test_busybox_has_its_shell_and_its_servers_and_clients(kubectl: Kubectl) -> None:
    server = r'while true; do echo -e "HTTP/1.1 200 OK\r\n\r\nhello" | nc -l -p 8080; done'
    _start(kubectl, "busybox", "/bin/sh", "-c", server)
    eventually(lambda: kubectl.exec("tools", "wget -qO- localhost:8080 || true").strip() == "hello")
    assert kubectl.exec("tools", r"[[ a == a ]] && echo 'a\tb'; /bin/busybox ash -c 'echo c'").split() == [r"a\tb", "c"]
    kubectl.exec("tools", "mkdir /www; echo page >/www/index.html; httpd -p 81 -h /www")
    assert kubectl.exec("tools", "wget -qO- localhost:81").strip() == "page"
    assert kubectl.exec("tools", "nc -zv -w 5 127.0.0.1 81 2>&1").strip() == "127.0.0.1 (127.0.0.1:81) open"
    assert kubectl.exec("tools", "nc -z 127.0.0.1 82 2>&1; echo $?; nc -zu 127.0.0.1 82; echo $?").split() == ["1", "1"]
    kubectl.exec("tools", "nc -lk -p 83 -e cat >/dev/null 2>&1 &")
    eventually(lambda: kubectl.exec("tools", "echo again | nc localhost 83 || true").strip() == "again")
    assert kubectl.exec("tools", "head -c 9000000 /dev/zero | nc localhost 83 | wc -c").strip() == "9000000"
    assert "Address" in kubectl.exec("tools", "nslookup kubernetes.default")


def test_the_stand_ins_for_what_a_host_may_lack_see_the_pods_network(kubectl: Kubectl) -> None:
    _start(kubectl, "alpine", "httpd", "-f", "-h", "/etc")
    address = kubectl.jsonpath("{.status.podIP}", "pod/tools")
    api_address = kubectl.in_namespace("default").jsonpath("{.spec.clusterIP}", "service/kubernetes")
    eventually(lambda: "0.0.0.0:80 " in kubectl.exec("tools", _stand_in("listings", "netstat", "-tlnp")))
    for command, wanted in {
        ("ping", "ping", f"-c 2 -i 0.1 {address}"): "2 packets transmitted, 2 packets received, 0% packet loss",
        ("netcat", "telnet", "localhost 80"): "Connected to localhost",
        ("listings", "ip", "addr show eth0"): f"inet {address}/",
        ("listings", "ip", "route"): "default via ",
        ("listings", "ifconfig", ""): f"inet addr:{address} ",
        ("listings", "ps", "aux"): "httpd -f -h /etc",
        ("dig", "dig", "+short +search kubernetes.default"): api_address,
        ("curl", "curl", "-s localhost/passwd"): "root:",
        ("curl", "curl", "-sf -w %{http_code}, localhost/none; echo $?"): "404,22",
        ("curl", "curl", "-sk https://kubernetes.default/version"): "gitVersion",
    }.items():
        assert wanted in kubectl.exec("tools", _stand_in(*command)), command
