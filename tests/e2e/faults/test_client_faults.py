"""Faults on one client's requests, judged by what the real kubectl and curl meet."""

import json

import pytest

import kubette
from harness.faults import watchers
from harness.processes.eventually import eventually
from kubette.tools.chaos import programs

pytestmark = [pytest.mark.style("kubeadm"), pytest.mark.needs("curl")]

# It reports each start, makes three ConfigMaps whenever it may, and then watches.
IN_POD = """
account=/var/run/secrets/kubernetes.io/serviceaccount
url=https://$KUBERNETES_SERVICE_HOST/api/v1/namespaces/$(cat $account/namespace)/configmaps
ask() { curl -sN --cacert $account/ca.crt -H "Authorization: Bearer $(cat $account/token)" "$@"; }
for part in a b c; do
  ask -o /dev/null -w "$part %{http_code}\\n" -H Content-Type:application/json $url \\
    -d '{"metadata": {"name": "'$(hostname)-$part'"}}'
done
while true; do ask "$url?watch=true&fieldSelector=metadata.name=watched"; sleep 0.2; done
"""


@pytest.fixture
def namespace(kubectl):
    kubectl("create", "serviceaccount", "operator")
    name = kubectl.jsonpath("{.metadata.namespace}", "serviceaccount", "operator")
    kubectl("create", "rolebinding", "operator", "--clusterrole=edit", f"--serviceaccount={name}:operator")
    return name


@pytest.fixture
def opened(cluster):
    with kubette.Cluster.open(cluster.name, home=cluster.home) as opened:
        yield opened
        opened.chaos.heal()


@pytest.fixture
def client(opened, namespace):
    return opened.spawn("sleep", "600", name="operator", service_account=f"{namespace}/operator")


def kubectl_of(opened, started, *words, stdin=""):
    """Run kubectl with the kubeconfig of a spawned program, so that it counts as that client."""
    kubeconfig = programs.file_of(opened.cluster_dir, started.target, "kubeconfig")
    return opened.kubectl.run(f"--kubeconfig={kubeconfig}", *words, stdin=stdin)


def names(opened, namespace):
    return {each["metadata"]["name"] for each in opened.list("configmaps", namespace=namespace)} - {"kube-root-ca.crt"}


def test_a_program_has_its_own_identity_and_directory(opened, client, namespace, tmp_path):
    assert f"system:serviceaccount:{namespace}:operator" in kubectl_of(opened, client, "auth", "whoami").stdout
    assert "Forbidden" in kubectl_of(opened, client, "get", "nodes").stderr
    admin = opened.spawn("sh", "-c", "kubectl auth whoami > who", name="admin", cwd=tmp_path)
    assert admin.process.wait() == 0
    assert "kubeadm:cluster-admins" in (tmp_path / "who").read_text()
    with pytest.raises(kubette.ClusterError, match="already runs"):
        opened.spawn("true", name="operator")
    plain = opened.spawn("sleep", "600")
    with pytest.raises(kubette.ChaosError, match="talks to the API directly"):
        opened.chaos.fail(plain, 500)
    first = plain.process
    opened.chaos.kill(plain).heal()
    assert (first.wait(), plain.process.poll()) == (-9, None)


def test_a_program_stops_exactly_at_its_write(opened, namespace):
    script = f"for name in a b c d; do kubectl -n {namespace} create configmap $name; done; exec sleep 600"
    kill = opened.chaos.kill("program/writer", after_write=2)
    pause = opened.chaos.pause("program/writer", before_write=1, object="d")
    writer = opened.spawn("sh", "-c", script, name="writer")
    assert 'ended by SIGKILL after "create configmaps b"' in kill.wait()
    assert 'is stopped before "create configmaps d"' in pause.wait()
    assert names(opened, namespace) == {"a", "b", "c"}
    assert "b created" not in writer.log.read_text()
    pause.heal()
    assert opened.wait("configmap", "d", namespace=namespace)


def test_a_request_fails_once_and_only_for_its_client(opened, client, namespace, cluster, kubectl):
    messages = {"500": "leader changed", "timeout": "allotted timeout", "lost-response": "Post", "429": ""}
    for failure, message in messages.items():
        with opened.chaos.fail(client, failure, resource="configmaps"):
            kubectl("create", "configmap", f"other-{failure}")
            assert message in kubectl_of(opened, client, "create", "configmap", failure).stderr
    # kubectl tries again after a 429.
    assert names(opened, namespace) == {"lost-response", "429", *(f"other-{failure}" for failure in messages)}

    before = opened.get("configmap", "429", namespace)
    with opened.chaos.fail("serviceaccount/operator", 409, namespace=namespace):
        replaced = kubectl_of(opened, client, "replace", "--validate=false", "-f-", stdin=json.dumps(before))
    assert "the object has been modified" in replaced.stderr
    assert opened.get("configmap", "429", namespace) != before

    number = cluster("chaos", "fail", "program/operator", "500", "--object=never").split()[1]
    assert "did not hit" in cluster.run("chaos", "wait", number, "--timeout=1ms").stderr
    assert "it never hit" in cluster("chaos", "heal")


def test_only_reads_that_allow_it_see_the_past(opened, client, namespace, kubectl):
    def read(suffix):
        return kubectl_of(opened, client, "get", "--raw", f"/api/v1/namespaces/{namespace}/configmaps{suffix}").stdout

    kubectl("create", "configmap", "former")
    past = opened.revision()
    opened.delete("configmap", "former", namespace)
    first = client.process
    with opened.chaos.stale(client, past):
        assert first.wait() == -9
        assert "former" in read("?resourceVersion=0")
        assert "former" in read("/former?resourceVersion=0")
        assert "former" not in read("")
        assert "former" not in read(f"?resourceVersion={opened.revision()}")
    assert "former" not in read("?resourceVersion=0")

    watch = f"/api/v1/namespaces/{namespace}/configmaps?watch=true&resourceVersion=0"
    watcher = opened.spawn("kubectl", "get", "--raw", watch, name="watcher")
    with opened.chaos.stale(watcher, past):
        assert "DELETED" not in eventually(watcher.log.read_text, lambda text: "former" in text)
    eventually(watcher.log.read_text, lambda text: "DELETED" in text)


def test_pods_are_reached_before_they_start_and_while_they_watch(opened, namespace, client, kubectl):
    def start(name, node):
        container = {"name": "operator", "image": "nginx", "command": ["sh", "-c", IN_POD]}
        spec = {"nodeName": node, "serviceAccountName": "operator", "containers": [container]}
        spec["terminationGracePeriodSeconds"] = 0
        kubectl.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec})

    def wait_for_log(pod, wanted):
        return eventually(lambda: kubectl.run("logs", pod).stdout, lambda text: wanted in text)

    kubectl("create", "configmap", "watched")
    start("old", "node01")
    wait_for_log("old", "ADDED")
    with opened.chaos.kill("serviceaccount/operator", namespace=namespace, after_write=2) as kill:
        start("new", "node02")
        kill.wait()
    assert kill.machines == ("node02",)
    wait_for_log("new", "a 409\nb 409\nc 201\n")
    assert kubectl_of(opened, client, "exec", "old", "--", "echo", "upgraded").stdout == "upgraded\n"

    with opened.chaos.delay("pod/old", namespace=namespace):
        kubectl("label", "configmap", "watched", "state=late")
        wait_for_log("new", '"late"')
        assert '"late"' not in kubectl("logs", "old")
    wait_for_log("old", '"late"')

    with opened.chaos.hide("pod/old", namespace=namespace, resource="configmaps"):
        for state in ("hidden", "final"):
            kubectl("label", "configmap", "watched", f"state={state}", "--overwrite")
    seen = wait_for_log("old", '"final"')
    assert '"code":410' in seen
    assert '"hidden"' not in seen
    assert kubectl.jsonpath("{.status.containerStatuses[0].restartCount}", "pod", "old") == "0"


def test_every_way_to_watch_meets_every_fault_on_events(opened, client, namespace, kubectl):
    kubeconfig = programs.file_of(opened.cluster_dir, client.target, "kubeconfig")
    token = kubectl("create", "token", "operator").strip()
    account = f"serviceaccount/{namespace}/operator"

    def label(state):
        kubectl("label", "configmap", "watched", f"state={state}", "--overwrite")

    kubectl("create", "configmap", "watched")
    label("at-first")
    past = opened.revision()
    with watchers.of_every_kind(kubeconfig, token, namespace) as watches:
        watches.wait_for(b"at-first")
        with opened.chaos.delay(account, object="watched") as fault:
            label("delayed")
            fault.wait()
            assert not watches.having(b"delayed")
        watches.wait_for(b"delayed")
        with opened.chaos.hide(account, object="watched") as fault:
            label("hidden")
            fault.wait()
            assert not watches.having(b"hidden")
        watches.wait_for(b"too old resource version")
        assert not watches.having(b"hidden")
    with opened.chaos.stale(client, past) as fault, watchers.of_every_kind(kubeconfig, token, namespace) as watches:
        watches.wait_for(b"at-first")
        assert f"revision {past}" in fault.wait()
        assert not watches.having(b"delayed")
        assert len(watches.having(b"initial-events-end")) == 2 * len(watchers.FORMATS)
        fault.heal()
        watches.wait_for(b"hidden")


def test_a_stale_cache_hits_only_when_it_differs_from_the_present(opened, client, namespace, kubectl):
    kubeconfig = programs.file_of(opened.cluster_dir, client.target, "kubeconfig")
    token = kubectl("create", "token", "operator").strip()
    opened.wait("configmap", "kube-root-ca.crt", namespace=namespace)
    kubectl("create", "configmap", "watched")
    fault = opened.chaos.stale(client, opened.revision())
    with watchers.of_every_kind(kubeconfig, token, namespace) as watches:
        watches.wait_for(b"watched")
        with pytest.raises(kubette.ChaosError, match="did not hit"):
            fault.wait(0.01)
        kubectl("label", "configmap", "watched", "state=newer")
        fault.wait()
        assert not watches.having(b"newer")
