"""Decides the size of a test, which is the smallest run that has it.

A unit test or a simulation is short unless it says otherwise. A test with processes or clusters is short only if it is
listed here, so a new one goes into CI's parts.
"""

import enum
from collections.abc import Collection

IN_PROCESS = ("tests/unit/", "tests/simulation/")
# The mission on a real cluster, and the cheap tests with processes. An entry is a file, or one test function.
LISTED = (
    "tests/e2e/lifecycle/test_mission.py",
    "tests/component/apiserver/auth/test_bad_configuration.py",
    "tests/component/apiserver/auth/test_by_files.py",
    "tests/component/apiserver/guards/test_verdicts.py",
    "tests/component/library/test_envtest.py",
    "tests/component/copies/test_rehearse_drain.py::test_each_workload_that_reaches_zero_fails_the_night_with_its_cause",
    "tests/component/etcd/test_etcd.py::test_a_killed_member_comes_back_with_everything_acknowledged",
    "tests/component/etcd/test_etcdctl_newer.py::test_keys_are_counted_and_chosen_by_revision",
    "tests/component/etcd/test_etcdutl.py::test_keys_of_the_v2_api_are_found",
    "tests/component/runtime/test_host_ports.py",
    "tests/component/machines/test_init.py",
    "tests/component/network/test_kube_proxy.py::test_it_works_while_another_has_its_port_and_takes_the_port_when_it_is_free",
    "tests/component/network/test_kube_proxy_backends.py",
    "tests/component/network/test_network_policies.py",
    "tests/component/apiserver/test_output_templates.py",
    "tests/component/runtime/test_runtime.py",
    "tests/component/scheduler/test_scheduler_extensions.py::test_profiles_score_differently_and_never_give_away_the_same_room",
    "tests/component/network/test_services_and_policies.py",
)
# kubectl is a dependency of the package, and the others come with almost every Linux.
_INSTALLED_JUDGES = {"kubectl", "ip", "unshare"}


class Size(enum.StrEnum):
    SHORT = "short"  # scripts/test
    MORE = "more"  # CI's parts, and scripts/test --all
    LONG = "long"  # scripts/test --long


def size_of(nodeid: str, markers: Collection[str], judges: Collection[str], is_root: bool) -> Size:
    """`markers` are the names of the test's markers, and `judges` are the programs that it needs."""
    if "long" in markers:
        return Size.LONG
    if "more" in markers or not _INSTALLED_JUDGES.issuperset(judges):
        return Size.MORE
    if "root" in markers and not is_root:
        return Size.MORE
    if nodeid.startswith(IN_PROCESS) or _is_listed(nodeid):
        return Size.SHORT
    return Size.MORE


def may_have_short_tests(path: str) -> bool:
    return path.startswith(IN_PROCESS) or any(file_of(entry) == path for entry in LISTED)


def file_of(name: str) -> str:
    """Return the path in the name of a test or of a batch."""
    return name.partition("::")[0]


def _is_listed(nodeid: str) -> bool:
    return file_of(nodeid) in LISTED or nodeid.partition("[")[0] in LISTED
