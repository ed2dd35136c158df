"""Every flag and configuration field has the default of upstream's program, unless docs/flags.md lists it."""

import dataclasses
import json
import re
import subprocess
import textwrap

import pytest
import yaml

from harness.documents.flags_page import other_defaults
from harness.kube_api.apiserver import REAL_RELEASE
from harness.session import judges
from kubette.component_base import version
from kubette.component_base.cli import flags
from kubette.component_base.cli.flags import FlagError
from kubette.component_base.upstream import known_flags
from kubette.kube_scheduler import config as scheduler
from kubette.kube_scheduler import config_fields as scheduler_fields
from kubette.kube_scheduler import preemption, volume_binder
from kubette.kube_scheduler.plugins import inter_pod_affinity, node_resources
from kubette.kubeadm.__main__ import main as kubeadm
from kubette.kubelet.configuration import config as kubelet
from kubette.program_options.kube_proxy import config as proxy
from kubette.program_options.kube_scheduler import options as scheduler_options
from kubette.program_options.kubelet import config_fields as kubelet_fields
from unit.component_base.test_upstream_tables import FLAG_SETS, output_of

MINOR = int(REAL_RELEASE.split(".")[1])
ZEROS = {"bool": "false", "duration": "0s", "int": "0", "int32": "0", "int64": "0", "uint": "0", "float32": "0"}
# Upstream declares these without a default, and fills in this value once it has parsed its flags.
FILLED_IN = {
    "kube-apiserver": {
        "storage-backend": "etcd3",
        "authorization-mode": "AlwaysAllow",
        "service-cluster-ip-range": "10.0.0.0/24",
    },
    "kubeadm certs generate-csr": {"cert-dir": "/etc/kubernetes/pki"},
}
ADVICE = "take upstream's default, or list ours with a reason in tests/harness/documents/flags_page.py and run it"


@pytest.fixture(autouse=True)
def of_the_real_release(monkeypatch):
    monkeypatch.setenv(version.VARIABLE, REAL_RELEASE)


def shown_defaults(help_text):
    """Map each flag of a help text to its default, as one would type it. Go leaves out a default that is zero."""
    parts = re.split(r"^ {2,6}(?:-\w, )?--([\w-]+)", help_text, flags=re.MULTILINE)[1:]
    defaults = {}
    for name, text in zip(parts[::2], parts[1::2], strict=True):
        words = " ".join(text.split("\n\n")[0].split())
        found = re.search(r".*\(default (.*?)\)(?: \(DEPRECATED:.*)?$", words)
        defaults[name] = found[1].strip('"[]') if found else ""
    return defaults


def typed_defaults(program):
    """Map each flag of upstream's program to an argument that asks for its default. Empty lists have none."""
    kinds = {row.name: row.kind for row in known_flags.of_release(program, MINOR)}
    shown = shown_defaults(output_of(program, "--help")) | FILLED_IN.get(program, {})
    values = {name: value or ZEROS.get(kinds[name], "") for name, value in shown.items()}
    assert len(values) > 40
    return {name: f"--{name}={value}" for name, value in values.items() if name not in ("help", "version")}


def settings(config):
    """Return a program's parsed configuration without the parts that only repeat its input."""
    values = dataclasses.asdict(config) if dataclasses.is_dataclass(config) else vars(config)
    return {name: value or None for name, value in values.items() if name not in ("changed", "warnings", "notices")}


def without_gates(config):
    return settings(dataclasses.replace(config, features=None))


@pytest.mark.needs(*FLAG_SETS)
@pytest.mark.parametrize("program", [name for name in FLAG_SETS if name != "kubelet"])
def test_a_flag_has_upstreams_default(program):
    declared = FLAG_SETS[program]().flags
    differing = set()
    for name, argument in typed_defaults(program).items():
        is_empty = argument.endswith("=")
        try:
            given = None if is_empty else FLAG_SETS[program]().parse([argument])
        except FlagError:  # Upstream's default is refused, so ours is another.
            differing.add(f"--{name}")
            continue
        if name in declared and (getattr(given, declared[name].dest, None) or None) != (declared[name].default or None):
            differing.add(f"--{name}")
    assert differing == {name for name in other_defaults(program) if name.startswith("--")}, ADVICE


def kubelet_config(*arguments):
    return kubelet.load(FLAG_SETS["kubelet"]().parse(arguments))


@pytest.mark.needs("kubelet")
def test_a_kubelet_without_a_file_has_the_defaults_of_upstreams_flags():
    """Most of its flags only set a field, so this compares what the kubelet makes of them."""
    plain = without_gates(kubelet_config()) | {"raw": None}
    differing = set()
    for name, argument in typed_defaults("kubelet").items():
        if not argument.endswith("=") and without_gates(kubelet_config(argument)) | {"raw": None} != plain:
            differing.add(f"--{name}")
    assert differing == set()


def real_kubelet_configuration(file, tmp_path):
    """Return what upstream's kubelet makes of a file. It logs that, and then fails at its lock file."""
    arguments = [f"--config={file}", f"--root-dir={tmp_path}", f"--cert-dir={tmp_path}", "-v=5"]
    command = [judges.find("kubelet"), *arguments, f"--lock-file={tmp_path}/missing/lock"]
    log = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False).stderr
    text = log.partition('"KubeletConfiguration" configuration=<\n')[2].partition("\n >")[0]
    return json.loads(textwrap.dedent(text))


def by_our_names(logged, fields, path=()):
    """Yield the path, the definition and the value of each field. The log has Go's names for them."""
    names = {name.lower(): name for name in fields} | {"resolverconfig": "resolvConf"}
    for go_name, value in logged.items():
        name = names[go_name.lower()]
        if isinstance(fields[name].kind, dict):
            yield from by_our_names(value or {}, fields[name].kind, (*path, name))
        else:
            yield (*path, name), fields[name], value


@pytest.mark.needs("kubelet")
def test_a_field_of_the_kubelet_has_upstreams_default(tmp_path):
    head = {"apiVersion": kubelet.CONFIG_API_VERSION, "kind": "KubeletConfiguration"}
    file = tmp_path / "config.yaml"
    file.write_text(json.dumps(head))
    logged = real_kubelet_configuration(file, tmp_path)
    head["nodeStatusReportFrequency"] = logged["NodeStatusReportFrequency"]  # A file's update frequency would set it.
    logged |= {"TLSCertFile": "", "TLSPrivateKeyFile": "", "Logging": None}  # The command line has set these.
    plain = kubelet_config(f"--config={file}")
    in_configz = kubelet.effective(plain)
    differing = set()
    for path, field, value in by_our_names(logged, kubelet_fields.FIELDS):
        document = value
        for name in reversed(path):
            document = {name: document}
        file.write_text(json.dumps(head | document))
        given = kubelet_config(f"--config={file}")
        # The default thresholds are marked as such, so they are compared by their amounts in /configz.
        same = {"raw": plain.raw, "evictions": plain.evictions}
        has_effect = without_gates(dataclasses.replace(given, **same)) != without_gates(plain)
        is_reported = kubelet_fields.without_effect(given.raw) or kubelet_fields.refusals(given.raw)
        is_shown_otherwise = (in_configz.get(path[0], value) or None) != (value or None)
        if has_effect or is_reported or is_shown_otherwise:
            differing.add(".".join(path))
        assert not (field.idle and value is True and field.default is None), f"{path} lacks its default"
    assert differing == {name for name in other_defaults("kubelet") if not name.startswith("--")}, ADVICE


def written_defaults(program, tmp_path, *arguments):
    file = tmp_path / "defaults.yaml"
    output_of(program, f"--write-config-to={file}", *arguments)
    return file


@pytest.mark.needs("kube-proxy")
def test_a_field_of_kube_proxy_has_upstreams_default(tmp_path):
    file = written_defaults("kube-proxy", tmp_path)
    given = proxy.load(proxy.flag_set().parse([f"--config={file}"]))
    plain = proxy.load(proxy.flag_set().parse([]))
    # An empty mode means the first that works, and upstream's default is the first that we try.
    assert "iptables.minSyncPeriod" in other_defaults("kube-proxy")
    assert without_gates(given) == without_gates(plain) | {"mode": "iptables", "min_sync_s": 1.0}


@pytest.mark.needs("kube-scheduler")
def test_a_field_of_the_scheduler_has_upstreams_default(tmp_path):
    file = written_defaults("kube-scheduler", tmp_path, "--master=http://127.0.0.1:1", "--secure-port=0")
    document = yaml.safe_load(file.read_text())
    options = scheduler_options.flag_set().parse([])
    plain = scheduler.load(options)
    policy = plain.policies["default-scheduler"]
    election = {
        "leaderElect": options.leader_elect,
        "leaseDuration": flags.format_duration(options.leader_elect_lease_duration),
        "renewDeadline": flags.format_duration(options.leader_elect_renew_deadline),
        "retryPeriod": flags.format_duration(options.leader_elect_retry_period),
        "resourceLock": options.leader_elect_resource_lock,
        "resourceName": options.leader_elect_resource_name,
        "resourceNamespace": options.leader_elect_resource_namespace,
    }
    weights = [{"name": name, "weight": weight} for name, weight in node_resources.DEFAULT_WEIGHTS.items()]
    ours = {
        "clientConnection.qps": plain.writes_per_s,
        "clientConnection.burst": plain.writes_burst,
        "clientConnection.kubeconfig": options.kubeconfig,
        "leaderElection": election,
        "percentageOfNodesToScore": policy.percentage_to_score,
        "podInitialBackoffSeconds": plain.initial_backoff_s,
        "podMaxBackoffSeconds": plain.max_backoff_s,
        **preemption.DEFAULT_ARGUMENTS,
        "hardPodAffinityWeight": inter_pod_affinity.HARD_WEIGHT,
        "ignorePreferredTermsOfExistingPods": False,
        "resources": weights,
        "scoringStrategy": {"resources": weights, "type": node_resources.NodeResourcesFit().strategy},
        "defaultingType": "System",
        "bindTimeoutSeconds": volume_binder.BIND_TIMEOUT_S,
    }
    theirs = {f"clientConnection.{name}": value for name, value in document.pop("clientConnection").items()}
    for entry in document.pop("profiles")[0]["pluginConfig"]:
        theirs |= entry["args"]
    theirs |= document
    left_out = {"apiVersion", "kind", *scheduler_fields.WITHOUT_EFFECT}
    theirs = {name: value for name, value in theirs.items() if name.rpartition(".")[2] not in left_out}

    assert ours.keys() == theirs.keys()
    differing = {name for name, value in theirs.items() if ours[name] != value}
    assert differing == {name for name in other_defaults("kube-scheduler") if not name.startswith("--")}, ADVICE


def kubeadm_commands(words=()):
    """Yield the words and the help of each command of upstream's kubeadm. A phase has the flags of its command."""
    text = output_of("kubeadm", *words, "--help")
    below = re.findall(r"^  ([\w-]+) ", text.partition("Available Commands:")[2].split("\n\n")[0], re.MULTILINE)
    if set(below) <= {"phase"}:
        yield words, text
    for word in set(below) - {"phase", "help"}:
        yield from kubeadm_commands((*words, word))


@pytest.mark.needs("kubeadm")
def test_a_flag_of_kubeadm_has_upstreams_default(capsys):
    compared = 0
    for words, text in kubeadm_commands():
        command = " ".join(("kubeadm", *words))
        theirs = shown_defaults(text.partition("\nFlags:")[2]) | FILLED_IN.get(command, {})
        if command == "kubeadm upgrade node":
            theirs["kubeconfig"] = ""  # The help shows admin.conf, but both programs choose by the node's role.
        assert kubeadm([*words, "--help"]) == 0
        ours = shown_defaults(capsys.readouterr().out.partition("\nFlags:")[2])
        both = ours.keys() & theirs.keys()
        assert {name: ours[name] for name in both} == {name: theirs[name] for name in both}, command
        compared += len(both)
    assert compared > 200


@pytest.mark.needs("kubeadm")
@pytest.mark.parametrize("kind", ["init", "join", "reset", "upgrade"])
def test_a_field_of_kubeadm_has_upstreams_default(kind, capsys):
    words = ["config", "print", f"{kind}-defaults"]
    if kind == "init":
        words.append("--component-configs=KubeletConfiguration,KubeProxyConfiguration")
    real = subprocess.run([judges.find("kubeadm"), *words], capture_output=True, text=True, timeout=120, check=True)
    assert kubeadm(words) == 0
    listed = dict.fromkeys(other_defaults("kubeadm"))
    ours = [document | listed for document in yaml.safe_load_all(capsys.readouterr().out)]
    assert ours == [document | listed for document in yaml.safe_load_all(real.stdout)]
