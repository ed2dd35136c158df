"""Generates keys and signing requests for an external CA, for `kubeadm certs generate-csr` (upstream: cmd/certs.go)."""

import base64
from pathlib import Path

from kubette.kubeadm.certificates import kubeconfigs, pki
from kubette.kubeadm.phases import kubeconfig
from kubette.kubeadm.phases.context import Context, write_yaml
from kubette.stdx import files


def generate(context: Context, kubeconfig_dir: Path) -> None:
    """Write a key and a `.csr` file for each certificate and for each kubeconfig. Raises ConfigError."""
    leaves = pki.leaves(context.cluster, context.local)
    names = list(kubeconfig.PHASES.values())
    keys = iter(pki.new_keys(len(leaves) + len(names), context.cluster.key_algorithm))
    context.say(f"generating keys and CSRs in {context.pki}")
    for leaf in leaves:
        context.say(f"  {leaf.stem}")
        key = next(keys)
        path = context.pki / leaf.stem
        path.parent.mkdir(parents=True, exist_ok=True)
        files.write_atomic(path.with_name(f"{path.name}.key"), pki.key_pem(key), mode=0o600)
        files.write_atomic(path.with_name(f"{path.name}.csr"), pki.request(leaf, key), mode=0o600)
    context.say(f"generating keys and CSRs in {kubeconfig_dir}")
    for name in names:
        context.say(f"  {name}")
        leaf = kubeconfig.leaf(name, context.local.node_name)
        key = next(keys)
        ca = context.pki / "ca.crt"
        credentials = {"client-key-data": base64.b64encode(pki.key_pem(key)).decode()}
        document = kubeconfigs.document(
            kubeconfig.server_of(context, name),
            context.cluster.cluster_name,
            leaf.common_name,
            ca.read_bytes() if ca.exists() else b"",
            credentials,
        )
        write_yaml(kubeconfig_dir / name, kubeconfigs.as_written_by(context.cluster.kubeadm.minor, document))
        files.write_atomic(kubeconfig_dir / f"{name}.csr", pki.request(leaf, key), mode=0o600)
