#!/usr/bin/python3
"""Configures Debian's CNI plugins for this Node's IPv4 podCIDR, and adds routes to the pods of the other servers.

A kubelet's credentials can read only its own Node. So each server broadcasts its podCIDR to the others.
"""

import json
import socket
import subprocess
import threading
import time
from pathlib import Path

CONFIG = Path("/etc/cni/net.d/10-pod-network.conflist")
PORT = 8285
ANNOUNCEMENTS_PER_LOOKUP = 60


def kubectl(*words: str) -> str:
    """Return the output, which is empty while the API server is down or the server has not joined."""
    command = ["kubectl", "--kubeconfig=/etc/kubernetes/kubelet.conf", "--request-timeout=5s", *words]
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False).stdout


def read_pod_cidr() -> str:
    user = kubectl("auth", "whoami", "--output=jsonpath={.status.userInfo.username}")
    return user and kubectl("get", "node", user.removeprefix("system:node:"), "--output=jsonpath={.spec.podCIDR}")


def write_config(pod_cidr: str) -> None:
    ipam = {"type": "host-local", "subnet": pod_cidr, "routes": [{"dst": "0.0.0.0/0"}]}
    plugins = [{"type": "ptp", "ipam": ipam}, {"type": "portmap", "capabilities": {"portMappings": True}}]
    text = json.dumps({"cniVersion": "1.0.0", "name": "pods", "plugins": plugins})
    if not CONFIG.exists() or CONFIG.read_text() != text:
        CONFIG.write_text(text)


def add_routes(peers: socket.socket) -> None:
    own_address = subprocess.check_output(["hostname", "--all-ip-addresses"], text=True).split()[0]
    routes: dict[bytes, str] = {}
    while True:
        pod_cidr, (address, _) = peers.recvfrom(64)
        if address != own_address and routes.get(pod_cidr) != address:
            subprocess.run(["ip", "route", "replace", pod_cidr, "via", address], check=False)
            routes[pod_cidr] = address


def main() -> None:
    peers = socket.socket(type=socket.SOCK_DGRAM)
    peers.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
    peers.bind(("", PORT))
    threading.Thread(target=add_routes, args=[peers], daemon=True).start()
    while True:
        if pod_cidr := read_pod_cidr():
            write_config(pod_cidr)
            for _ in range(ANNOUNCEMENTS_PER_LOOKUP):
                peers.sendto(pod_cidr.encode(), ("<broadcast>", PORT))
                time.sleep(1)
        time.sleep(2)


if __name__ == "__main__":
    main()
