"""What the controller manager creates as soon as it starts, beside upstream's: its accounts, and the root CA."""

import contextlib
import json
import subprocess

import pytest

from harness.kube_api import apiserver
from harness.processes.eventually import eventually
from harness.session import judges

MANAGER = "kube-controller-manager"

pytestmark = [pytest.mark.slow, pytest.mark.needs("kubectl", MANAGER)]


def api_server(directory):
    return apiserver.running(directory, etcd_program=apiserver.OURS, program=apiserver.ours_of_its_release())


@contextlib.contextmanager
def manager(program, server):
    flags = [f"--kubeconfig={server.kubeconfig}", "--leader-elect=false", "--secure-port=0"]
    with subprocess.Popen([*program, *flags, "--use-service-account-credentials"]) as process:
        try:
            yield
        finally:
            process.kill()


def kubectl(server, *words):
    command = [judges.find("kubectl"), f"--kubeconfig={server.kubeconfig}", "--namespace=kube-system", *words]
    return subprocess.check_output(command, text=True)


def accounts(server):
    return set(kubectl(server, "get", "serviceaccounts", "-o=jsonpath={.items[*].metadata.name}").split())


def published_cas(server):
    listed = kubectl(server, "get", "configmaps", "--field-selector=metadata.name=kube-root-ca.crt", "-o=json")
    return [config_map["data"] for config_map in json.loads(listed)["items"]]


def test_the_accounts_are_upstreams_after_each_start(tmp_path):
    with api_server(tmp_path / "ours") as ours, api_server(tmp_path / "theirs") as theirs:
        with manager(apiserver.real(MANAGER), theirs), manager(apiserver.ours_of_its_release(MANAGER), ours):
            eventually(lambda: "job-controller" in accounts(theirs))
            eventually(lambda: accounts(ours) ^ accounts(theirs), lambda differences: not differences)

        kubectl(ours, "delete", "serviceaccounts", "job-controller", "cronjob-controller")
        with manager(apiserver.ours_of_its_release(MANAGER), ours):
            eventually(lambda: accounts(ours) ^ accounts(theirs), lambda differences: not differences)


@pytest.mark.parametrize("program", [apiserver.ours_of_its_release, apiserver.real])
def test_without_its_flag_the_root_ca_is_what_the_kubeconfig_embeds(tmp_path, program):
    with api_server(tmp_path) as server:

        def wait_for_ca(expected):
            with manager(program(MANAGER), server):
                eventually(lambda: published_cas(server), lambda found: found == [{"ca.crt": expected}])

        wait_for_ca("")  # So far, the kubeconfig only names the file.
        ca = tmp_path / "certs/apiserver.crt"
        kubectl(server, "config", "set-cluster", "test", "--embed-certs", f"--certificate-authority={ca}")
        wait_for_ca(ca.read_text())
