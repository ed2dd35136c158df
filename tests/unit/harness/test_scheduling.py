"""A parallel run begins with the costly batches, and keeps a shared cluster busy while it runs."""

from harness.session.batches import Needs
from harness.session.scheduling import Batch, batches_of, next_batch
from harness.session.sizes import Size

UNITS = Batch("units", 1.0)
SIMULATION = Batch("simulation", 90.0)
SERVICES = Batch("services", 20.0, starts_clusters=True, shared_style="kubeadm")
VOLUMES = Batch("volumes", 10.0, starts_clusters=True, shared_style="kubeadm")
UPGRADE = Batch("upgrade", 60.0, starts_clusters=True)
DOCUMENT = Batch("document", 50.0, test_count=1, starts_clusters=True)


def test_the_costliest_batch_with_clusters_begins_first():
    assert next_batch([UNITS, SIMULATION, SERVICES, UPGRADE], last=None) == UPGRADE
    assert next_batch([UNITS, SIMULATION], last=UPGRADE) == SIMULATION


def test_a_worker_stays_with_its_shared_cluster():
    other_style = VOLUMES._replace(shared_style="systemd")
    assert next_batch([UPGRADE, other_style, VOLUMES], last=SERVICES) == VOLUMES
    assert next_batch([UPGRADE, other_style], last=SERVICES) == UPGRADE


def test_nothing_costly_waits_behind_a_long_test():
    assert next_batch([UPGRADE, SIMULATION, UNITS], last=DOCUMENT) == UNITS


def test_a_batch_needs_what_any_of_its_tests_needs():
    plan = {
        "a::one": Needs("a", Size.MORE, starts_clusters=True, shared_style="kubeadm"),
        "a::two": Needs("a", Size.MORE, is_online=True),
        "b::one": Needs("b", Size.SHORT),
    }
    assert batches_of(plan, {"a": 3.0}) == {"a": Batch("a", 3.0, 2, True, "kubeadm", True), "b": Batch("b", 0.0, 1)}
