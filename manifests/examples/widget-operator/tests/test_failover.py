"""The operator in a cluster that has leaders to lose."""

WIDGET = {"apiVersion": "shop.example/v1", "kind": "Widget", "metadata": {"name": "bell"}, "spec": {"colour": "gold"}}


# fmt: off
def test_my_operator_survives_a_new_leader(kubette_cluster, chaos):      # These fixtures come with kubette.
    cluster = kubette_cluster(control_planes=3, workers=1)
    cluster.apply("deploy/operator.yaml")
    with chaos.kill("etcd", leader=True), cluster.watch("widgets") as events:
        cluster.apply(WIDGET)
        events.until(lambda event: event.status.get("painted") == "gold", timeout=120)
    assert cluster.get("configmap", "bell")["data"] == {"colour": "gold"}
