"""A command that cannot do what the user has named ends with an error."""

import socket

from harness.clusters.cluster import Cluster


def refusal(cluster: Cluster, *words: str) -> str:
    done = cluster.run(*words)
    assert done.returncode == 1, done.stdout
    return str(done.stderr)


def test_a_taken_port_an_unknown_unit_and_an_unreadable_log_are_errors(new_cluster):
    cluster = new_cluster("unmet")
    with socket.create_server(("127.0.0.1", 0)) as held:
        port = held.getsockname()[1]
        said = refusal(cluster, "up", "--machines-only", "--workers=0", f"--port={port}:80")
        assert f"cannot open port {port}/TCP on the host: it is in use" in said
        assert not (cluster.home / cluster.name).exists()
    cluster.up("--machines-only", "--workers=0", f"--port={port}:80")
    with socket.create_server(("127.0.0.1", 0)) as held:
        other = held.getsockname()[1]
        assert f"cannot open port {other}/TCP" in refusal(cluster, "machine", "add", f"--port={other}:81")
    assert 'nothing from a unit "kubelt"' in refusal(cluster, "logs", "controlplane", "kubelt")

    cluster("logs", f"--export={cluster.directory / 'whole'}")
    cluster.typed("controlplane", "mkdir -p /var/log/pods/a; echo plain > /var/log/pods/a/0.log.gz")
    assert "pods/a/0.log.gz" in refusal(cluster, "logs", f"--export={cluster.directory / 'part'}")
    assert (cluster.directory / "part/controlplane/journal.log").exists()

    cluster("down")
    with socket.create_server(("127.0.0.1", port)):
        assert f"is running, but port {port}/TCP cannot be opened" in refusal(cluster, "up")
