"""Other people's text stays on its line in every command, and cannot control the terminal.

The texts are drawn from KUBETTE_TEST_SEED. Each has a line feed and an escape code between its first and last word.
"""

import json
import random
import re
import subprocess

import pytest

from harness.processes.eventually import eventually
from harness.samples.originals import Original, container, pod_spec
from harness.session import rotation

FIRST = "planted"
LAST = "forged"
# Paths cannot have a slash or NUL, and the names of objects cannot have a percent sign.
CONTROLS = [
    *map(chr, [*range(1, 0x20), *range(0x7F, 0xA0)]),
    *("\r\n", "\x1b[1A", "\x1b[8m", "\x1b]52;c;eA==\x07", "\u2028", "\u2029", "\u202e", "\u2066", "\u200b"),
]
RBAC = "rbac.authorization.k8s.io"
CONTROL_PLANE = "controlplane"
ETCDCTL = [
    *("etcdctl", "--cacert=/etc/kubernetes/pki/etcd/ca.crt"),
    *("--cert=/etc/kubernetes/pki/etcd/server.crt", "--key=/etc/kubernetes/pki/etcd/server.key"),
]


def odd(what):
    """Return the same text for the same `what`, whichever tests run."""
    rng = random.Random(f"{rotation.seed()} {what}")
    controls = ["\n", "\x1b[2J", *rng.sample(CONTROLS, 3)]
    rng.shuffle(controls)
    return f"{FIRST}-{what}{''.join(controls)}{LAST}"


def check(output, *shown):
    """Assert that the output is harmless, and that it quotes the texts that are named."""
    for line in output.split("\n"):
        assert line.isprintable(), output
        # The doctor leaves out the middle of a long quotation.
        assert LAST not in line or re.search(f"({FIRST}| … ).*{LAST}", line), output
    for what in shown:
        assert re.search(rf"{FIRST}-{what}.*{LAST}", output), f"{what} is not in:\n{output}"


def check_logs(output):
    """A log keeps its lines and tabs, and a component spreads a value with line feeds over several lines."""
    assert re.sub("[\n\t]", "", output).isprintable(), output


def said(cluster, *words):
    done = cluster.run(*words)
    return done.stdout + done.stderr


def thing(api_version, kind, name, metadata=None, **fields):
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name, **(metadata or {})}, **fields}


def role(what):
    return thing(
        f"{RBAC}/v1", "ClusterRole", odd(what), rules=[{"apiGroups": [""], "resources": ["*"], "verbs": ["*"]}]
    )


def create(cluster, *objects):
    cluster.kubectl("create", "-f", "-", stdin="\n".join(map(json.dumps, objects)))


@pytest.fixture(scope="module")
def mine(new_cluster):
    cluster = new_cluster("texts")
    cluster.boot_prepared(workers=1)
    yield cluster
    cluster.remove()


def test_the_list_of_a_restore_has_one_line_for_each_object_and_key(mine, tmp_path):
    backup = tmp_path / odd("backup")
    create(mine, role("deleted"))
    check(said(mine, "backup", str(backup)), "backup")
    mine.kubectl("delete", "clusterrole", odd("deleted"))
    create(mine, role("first"), role("second"))
    mine.on(CONTROL_PLANE, *ETCDCTL, "put", odd("key"), "value")
    for flags in (["--dry-run"], []):  # Without an answer, the second restore is aborted.
        check(said(mine, "restore", str(backup), *flags), "deleted", "first", "second", "key")
    mine.on(CONTROL_PLANE, *ETCDCTL, "del", odd("key"))


def test_reports_quote_names_messages_and_logs_as_text(mine, tmp_path):
    subject = {"apiGroup": RBAC, "kind": "User", "name": odd("user")}
    reference = {"apiGroup": RBAC, "kind": "ClusterRole", "name": "cluster-admin"}
    binding = thing(f"{RBAC}/v1", "ClusterRoleBinding", odd("binding"), roleRef=reference, subjects=[subject])
    reference = {"apiGroup": RBAC, "kind": "Role", "name": odd("missing")}
    dangling = thing(f"{RBAC}/v1", "RoleBinding", odd("dangling"), roleRef=reference, subjects=[subject])
    unpulled = thing("v1", "Pod", "unpulled", spec={"containers": [{"name": "main", "image": odd("image")}]})
    unplaced = thing("v1", "Pod", "unplaced", spec=pod_spec(schedulerName=odd("scheduler")))
    volume = {"name": "data", "persistentVolumeClaim": {"claimName": odd("claim")}}
    unbound = thing("v1", "Pod", "unbound", spec=pod_spec(volumes=[volume]))
    create(mine, role("role"), binding, dangling, unpulled, unplaced, unbound)
    # A program may begin lines in its own log.
    last_words = "".join(odd("log").splitlines())
    failing = container(image="busybox", command=["sh", "-c", 'echo "error: $0"; exit 1', last_words])
    crashing = thing("v1", "Pod", "crashing", spec={"containers": [failing]})
    create(mine, crashing)
    uid = mine.kubectl.jsonpath("{.metadata.uid}", "pod/unpulled")
    about = {"kind": "Pod", "namespace": "default", "name": "unpulled", "uid": uid}
    event = {"type": "Warning", "reason": odd("reason"), "message": odd("event"), "involvedObject": about}
    create(mine, thing("v1", "Event", "odd", **event))
    mine.kubectl.wait("jsonpath={.status.containerStatuses[0].lastState.terminated.exitCode}=1", "pod/crashing")

    check(said(mine, "audit", "cis"), "role", "binding")
    diagnosis = eventually(lambda: said(mine, "doctor"), lambda text: "its log says" in text and "dangling" in text)
    check(diagnosis, "image", "claim", "log", "missing")
    check(said(mine, "why", "pod/unplaced"), "scheduler")
    check(said(mine, "why", "pod/unbound"), "claim")
    check(said(mine, "trace", "pod/unpulled"), "image")
    check_logs(said(mine, "report"))
    check(said(mine, "logs", f"--export={tmp_path / odd('logs')}"), "logs")
    check(said(mine, "export", str(tmp_path / odd("export"))), "export")
    check(said(mine, "checkpoint"))
    for words in (["status"], ["check", "--duration=1s"], ["clock"], ["addon", "list"], ["chaos", "list"]):
        check(said(mine, *words))
    assert json.dumps(odd("binding"))[1:-1] in mine.run("audit", "cis", "-o", "json").stdout
    mine.kubectl("delete", "pods", "--all", "--now")


def test_a_rollback_names_a_changed_file_as_text(mine):
    mine("checkpoint", "before")
    mine.on(CONTROL_PLANE, "touch", f"/etc/kubernetes/{odd('file')}")
    check(said(mine, "rollback", "before"), "file")


def test_an_error_quotes_a_servers_message_as_text(mine):
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE", "UPDATE"], "resources": ["namespaces"]}
    # A policy's own message may have no line feed, but the error about a missing key quotes that key.
    validation = {"expression": f"object.metadata[{json.dumps(odd('message'))}] == 1"}
    spec = {"matchConstraints": {"resourceRules": [rule]}, "validations": [validation]}
    admission = "admissionregistration.k8s.io/v1"
    actions = {"policyName": "closed", "validationActions": ["Deny"]}
    create(
        mine,
        thing(admission, "ValidatingAdmissionPolicy", "closed", spec=spec),
        thing(admission, "ValidatingAdmissionPolicyBinding", "closed", spec=actions),
    )
    eventually(lambda: mine.kubectl.run("create", "namespace", "trial", "--dry-run=server").returncode)
    check(said(mine, "addon", "enable", "registry"), "message")
    mine.kubectl("delete", "validatingadmissionpolicy,validatingadmissionpolicybinding", "closed")


@pytest.mark.parametrize(
    "line",
    [
        *("{}", "status --{}", "ssh {}", "logs {}", "machine remove {}", "rollback {}", "checkpoint {}", "restore {}"),
        *("load {}", "addon enable {}", "lab start {}", "chaos kill {}", "clock {}", "scale-test {}", "check {}"),
        *("trace pod/{}", "why pod/{}", "swap {} --back", "fork {}", "explore --sample={}"),
    ],
)
def test_an_error_quotes_an_argument_as_text(mine, line):
    output = said(mine, *(word.format(odd("argument")) for word in line.split()))
    assert output.count("error: ") == 1
    check(output)


def test_the_kind_command_quotes_an_argument_as_text(mine):
    kind = subprocess.check_output([mine.program, "shim", "kind"], env=mine.environment, text=True).strip()
    command = [kind, "create", "cluster", f"--config={odd('config')}"]
    check(subprocess.run(command, env=mine.environment, capture_output=True).stderr.decode(), "config")


def test_a_copy_quotes_its_dump_as_text(new_cluster, tmp_path):
    original = Original()
    original.node("a")
    original.node(odd("node"), ready="Unknown")
    original.add(f"{RBAC}/v1", "ClusterRole", odd("role"), "")
    original.add("v1", "ConfigMap", odd("settings"))
    original.add(f"{odd('group')}/v1", odd("kind"), "unknown")
    original.pod("scheduled", "a", spec=pod_spec(schedulerName=odd("scheduler")))
    original.pod(odd("pod"), "a")
    owner = {"apiVersion": "example.com/v1", "kind": odd("owner"), "metadata": {"name": odd("name"), "uid": "1"}}
    original.pod("owned", "a", owner)
    copy = new_cluster("odd-copy")
    try:
        started = copy.up(f"--from={original.write(tmp_path / odd('dump'))}", "--accept-incomplete")
        check(started, "dump", "node", "owner", "scheduler", "kind")
        check(said(copy, "status"), "dump")
        check(subprocess.check_output([copy.program, "list"], env=copy.environment).decode(), "dump")
        for words in (["doctor"], ["why", "pod/scheduled"], ["trace", "pod/owned"]):
            check(said(copy, *words))
        check_logs(said(copy, "report"))
    finally:
        copy.remove()
