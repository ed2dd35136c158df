"""What `kubette export` makes of control planes that people have changed.

tests/e2e/tools/test_export.py moves whole ones.
"""

import shlex
import subprocess
from dataclasses import replace

import pytest

from harness.kube_api import api_in_process
from kubette.api import releases
from kubette.cluster.errors import CommandError
from kubette.component_base.node import load_balancer_network
from kubette.machines import spec
from kubette.machines.gateway.service_balancers.plan import FINALIZER
from kubette.program_options.definitions import static_pods
from kubette.program_options.definitions.definition import Definition, Volume
from kubette.tools.export import certificates, configuration, instructions
from kubette.tools.export.facts import API_SERVER, CONTROLLER_MANAGER, SCHEDULER, Facts

KEYS = ("--client-ca-file=/ca.crt", "--service-account-signing-key-file=/sa.key", "--service-account-key-file=/sa.pub")


def facts_of(*flags, volumes=(), release="v1.34.3"):
    cluster = spec.Cluster("a", release, (spec.Machine("controlplane", "control-plane", 0),))
    programs = {name: Definition([name]) for name in (CONTROLLER_MANAGER, SCHEDULER)}
    mounts = [{"name": each.name, "mountPath": each.mount_path, "readOnly": each.is_read_only} for each in volumes]
    sources = [{"name": each.name, "hostPath": {"path": each.host_path, "type": each.path_type}} for each in volumes]
    container = {"command": [API_SERVER, *flags], "volumeMounts": mounts}
    programs[API_SERVER] = static_pods.of_pod({"spec": {"containers": [container], "volumes": sources}})
    return Facts(cluster, releases.parse(release), programs)


def test_a_file_keeps_its_place_on_the_machine_when_its_volume_is_mounted_elsewhere():
    volume = Volume("enc", "/etc/enc", "/keys", "Directory", is_read_only=True)
    files = {"/etc/enc/a.yaml": b"providers: [{kms: {endpoint: 'unix:///run/kms.sock'}}]", "/etc/enc/old": b"unused"}
    facts = facts_of("--encryption-provider-config", "/keys/a.yaml", volumes=[volume])
    computed = configuration.compute(facts, files.get)
    assert list(computed.files) == ["/etc/enc/a.yaml"]
    (mounted,) = computed.documents[0]["apiServer"]["extraVolumes"]
    assert (mounted["hostPath"], mounted["mountPath"]) == ("/etc/enc", "/keys")
    assert computed.notes == ["/keys/a.yaml needs a plugin at unix:///run/kms.sock. Start it before the API server."]


def test_files_that_name_each_other_are_carried_once_and_the_systems_files_are_not():
    files = {"/opt/a": b"next: b", "/opt/b": b"back: ../opt/a\nca: /etc/ssl/certs/all.crt\nkey: /opt/c"}
    files |= {"/opt/c": b"\xff\x00", "/etc/ssl/certs/all.crt": b"the system's"}
    computed = configuration.compute(facts_of("--authentication-config=/opt/a"), files.get)
    assert sorted(computed.files) == ["/opt/a", "/opt/b", "/opt/c"]


@pytest.mark.parametrize(
    ("release", "arguments"),
    [
        ("v1.30.0", {"feature-gates": "A=true,B=false", "profiling": "true"}),
        (
            "v1.31.0",
            [
                {"name": "feature-gates", "value": "A=true"},
                {"name": "feature-gates", "value": "B=false"},
                {"name": "profiling", "value": "true"},
            ],
        ),
    ],
)
def test_flags_have_the_form_that_the_releases_kubeadm_reads(release, arguments):
    flags = ("--feature-gates=A=true", "--feature-gates=B=false", "--profiling", "--bind-address=192.168.56.11")
    computed = configuration.compute(facts_of(*flags, release=release), {}.get)
    assert computed.documents[0]["apiServer"] == {"extraArgs": arguments}


def test_the_shared_endpoint_and_external_etcd_stay_behind():
    stored = {"controlPlaneEndpoint": "192.168.56.10:6443", "etcd": {"external": {}}, "imageRepository": "example.test"}
    facts = replace(facts_of(), stored={"ClusterConfiguration": stored})
    document = configuration.compute(facts, {}.get).documents[0]
    assert "controlPlaneEndpoint" not in document
    assert document["etcd"] == {"local": {"dataDir": "/var/lib/etcd"}}
    assert document["imageRepository"] == "example.test"


def test_former_keys_of_service_accounts_move_too_and_a_missing_key_is_named():
    files = {"/ca.crt": b"ca", "/sa.key": b"key", "/sa.pub": b"new", "/former.pub": b"former\n"}
    facts = facts_of(*KEYS, "--service-account-key-file=/former.pub")
    assert certificates.collect(facts, files.get)["/etc/kubernetes/pki/sa.pub"] == b"new\nformer\n"
    del files["/sa.key"]
    with pytest.raises(CommandError, match=r"/sa\.key is missing \(--service-account-signing-key-file"):
        certificates.collect(facts, files.get)


@pytest.mark.slow
@pytest.mark.parametrize("others", [[], ["example.test/keep"]])
async def test_the_printed_commands_release_a_service_from_our_load_balancer(tmp_path, others):
    services = "/api/v1/namespaces/default/services"
    strategic = "application/strategic-merge-patch+json"
    service = {
        "metadata": {"name": "web", "finalizers": [FINALIZER, *others]},
        "spec": {"type": "LoadBalancer", "ports": [{"port": 80}]},
    }
    status = {"loadBalancer": {"ingress": [{"ip": str(load_balancer_network.NETWORK[1])}]}}
    async with api_in_process.serving(tmp_path) as api:
        assert (await api("POST", services, service)).status == 201
        balanced = await api("PATCH", f"{services}/web/status", {"status": status}, content_type=strategic)
        facts = replace(facts_of(), objects={"apiservices": [], "services": [balanced.body]})
        _, *commands = instructions._deletions(facts)
        for words in map(shlex.split, commands):
            path = f"{services}/web/status" if "--subresource=status" in words else f"{services}/web"
            assert (await api("PATCH", path, words[-1].encode(), content_type=strategic)).status == 200
        released = (await api("GET", f"{services}/web")).body
    assert released["metadata"].get("finalizers", []) == others
    assert released["status"]["loadBalancer"] == {}


@pytest.mark.parametrize(("failing", "codes"), [("nothing", "0 0 0 0"), ("*first*", "7 7 7 7"), ("tar*", "0 7 0 0")])
def test_a_printed_loop_fails_if_any_server_does_and_leaves_the_shell_open(failing, codes):
    facts = replace(facts_of(), objects={"nodes": []}, has_data=True, loaded_images=["own:1"])
    loops = [*instructions._data_commands(facts), *instructions._joins(facts).commands[1:]]
    script = [
        f'run() {{ case "$*" in {failing}) return 7;; esac; }}',
        'ssh() { run ssh "$@"; }; tar() { run tar "$@"; }',
        "NAME=this CONTROL_PLANES='first second' WORKERS='first second'",
        *(f"{loop.replace('<$FILE', '')}; echo $?" for loop in loops),
    ]
    assert subprocess.check_output(["bash", "-c", "\n".join(script)], text=True).split() == codes.split()
