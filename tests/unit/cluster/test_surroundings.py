"""What `kubette status` and `up` say about the host around a cluster."""

from kubette.cluster.surroundings import complaints


def test_what_the_host_cannot_give_is_said() -> None:
    taken = {"port": 30080, "protocol": "TCP", "error": 'it is in use by cluster "first"'}
    assert list(
        complaints({"gateway": {"failedNodePorts": [taken], "policyRefusal": "nf_tables is not available"}})
    ) == [
        'node port 30080/TCP cannot be opened on the host: it is in use by cluster "first"',
        "network policies have no effect: nf_tables is not available",
    ]
    assert list(complaints({"running": False})) == []
