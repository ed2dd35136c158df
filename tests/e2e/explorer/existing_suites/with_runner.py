"""A test that runs its operator in its own process, with kopf's runner."""

import pytest


def create(patch, **_):
    patch.status["backup"] = True


@pytest.fixture(scope="module")
def cluster(kubette_cluster):
    cluster = kubette_cluster(workers=0)
    cluster.apply("crd.yaml")
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("KUBECONFIG", str(cluster.kubeconfig))
        import kopf  # The client that it uses reads the variable now.

        kopf.on.create("databases")(create)
        yield cluster


def test_create(cluster):
    from kopf.testing import KopfRunner

    with KopfRunner(["run", "--standalone", "--all-namespaces"]):
        cluster.apply({"apiVersion": "shop.example/v1", "kind": "Database", "metadata": {"name": "shop"}, "spec": {}})
        cluster.wait("database", "shop", lambda database: database["status"]["backup"])
