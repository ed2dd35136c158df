"""The `kubeadm join …` line for a running cluster."""

import base64
import re

from kubette.client import resources
from kubette.client.rest import Client
from kubette.kubeadm.certificates import pki
from kubette.kubeadm.configuration.config import ConfigError
from kubette.stdx import go_yaml, shell_quoting


async def text(client: Client, token: str, certificate_key: str = "") -> str:
    """Return the join command, with the endpoint and the CA pin from cluster-info."""
    info = await client.get(resources.CONFIGMAPS, "kube-public", "cluster-info")
    cluster = go_yaml.load(info["data"]["kubeconfig"])["clusters"][0]["cluster"]
    try:
        authorities = pki.certificates_in(base64.b64decode(cluster["certificate-authority-data"]))
    except ValueError as error:
        raise ConfigError(f"failed to parse CA certificate from kubeconfig: {error}") from None
    # During a rotation there are two CAs, and each gets a pin.
    pins = " ".join(f"--discovery-token-ca-cert-hash {pki.public_key_hash(each)}" for each in authorities)
    endpoint = cluster["server"].removeprefix("https://")
    # Anyone who may edit cluster-info chooses this text. An IPv6 address stays bare, as upstream prints it.
    if not re.fullmatch(r"\[[0-9A-Fa-f:.]+\](:\d+)?", endpoint):
        endpoint = shell_quoting.quote(endpoint)
    line = f"kubeadm join {endpoint} --token {token} {pins}"
    return f"{line} --control-plane --certificate-key {certificate_key}" if certificate_key else line
