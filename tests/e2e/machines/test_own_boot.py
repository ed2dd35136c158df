"""Each boot of a machine has its own boot ID and uptime."""

import pytest

from harness.checks import own_boot


@pytest.fixture(scope="module")
def own(new_cluster):
    made = new_cluster("own-boot")
    made.boot_prepared(workers=1)
    yield made
    made.remove()


@pytest.mark.parametrize("how", ["reboot", "kill"])
def test_a_machine_and_its_pods_show_the_new_boot(own, how):
    own_boot.check_reboot(own, "node01", how)


def test_only_a_container_whose_proc_is_unmasked_can_mount_another_in_a_user_namespace(own):
    containers = [
        {"name": name, "image": "debian", "command": ["sleep", "600"], "securityContext": context}
        for name, context in (("masked", {}), ("unmasked", {"privileged": True}))
    ]
    spec = {"containers": containers, "terminationGracePeriodSeconds": 1}
    own.kubectl.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "nesting"}, "spec": spec})
    own.kubectl.wait("condition=Ready", "pod/nesting")
    assert own.kubectl("exec", "nesting", "-c", "unmasked", "--", *own_boot.NESTED_PROC) == "1\n"
    assert own.kubectl.run("exec", "nesting", "-c", "masked", "--", *own_boot.NESTED_PROC).returncode
