"""Pure: writes a finding as a pytest test that fails until the operator is repaired."""

import itertools
import json
import re
import textwrap
import zlib
from collections.abc import Sequence
from typing import NamedTuple

from kubette.explorer.decisions import concealment, results, state
from kubette.explorer.decisions.trial import Trial
from kubette.explorer.generated import checks, refusals, scenario, stops, values
from kubette.explorer.generated.checks import Symptom
from kubette.explorer.generated.sample import Subject
from kubette.explorer.generated.scenario import SECOND, SECOND_SUFFIX, Scenario, Version
from kubette.stdx import go_yaml
from kubette.tools.chaos.names import SERVICE_ACCOUNT
from kubette.tools.log_export.secret_values import Mask

TOPIC_CHARACTERS_MAX = 50
_WIDTH = 116
# A fault's place counts the test's writes, and those of a module's fixture are not among them.
_FIXTURE = """
@pytest.fixture(scope="module")
def cluster(kubette_cluster):
    cluster = kubette_cluster({arguments})
{lines}
    return cluster
"""
_FORKING_FIXTURE = '''
@pytest.fixture
def cluster():
    """The operator runs in a pod of this cluster. To do without it, install the operator in a `kubette_cluster`."""
    with kubette.Cluster.open({name}).fork() as cluster:
{lines}
        yield cluster
'''
_FIELD = '''
def field(value, path):
    """Return the value at a path, or None. An item of a list goes by its name, its type or its index."""
    if not path:
        return value
    if isinstance(value, list):
        maps = [item for item in value if isinstance(item, dict)]
        value = {**dict(enumerate(value)), **{item.get("name", item.get("type")): item for item in maps}}
    keys = [key for key in value if f"{path}.".startswith(f".{key}.")] if isinstance(value, dict) else []
    found = (field(value[key], path.removeprefix(f".{key}")) for key in keys)
    return next((each for each in found if each is not None), None)
'''
_DIGEST = """
def digest(salt, value):
    return "sha256:" + hashlib.sha256(f"{salt}{value}".encode()).hexdigest()[:12]
"""
_VERSIONS = '''
def versions(cluster, resource):
    """Return the resource version of each object. Only a write changes it."""
    listed = cluster.list(resource, namespace="")
    return {each["metadata"]["uid"]: each["metadata"]["resourceVersion"] for each in listed}
'''
_OPERATOR_POD = """
def operator_pod(cluster, namespace, account):
    pods = cluster.list("pods", namespace=namespace)
    return next(pod for pod in pods if pod["spec"]["serviceAccountName"] == account)
"""
_IS_ACCEPTED = '''
def is_accepted(cluster, version):
    """Apply a version. A CRD or a webhook may refuse it, as long as the webhook does not crash."""
    try:
        cluster.apply(version)
    except kubette.ClusterError as error:
        assert "panic" not in str(error) and "failed calling webhook" not in str(error)
        assert "is invalid" in str(error) or "denied the request" in str(error)
        return False
    return True
'''
_REFUSALS = '''
def refusals(cluster, resource):
    """Return how many writes of a resource the API server has refused so far."""
    count = 0
    for line in cluster.kubectl("get", "--raw=/metrics").splitlines():
        labels = dict(re.findall('([a-z]+)="(.*?)"', line))
        if line.startswith("apiserver_request_total{") and labels["resource"] == resource:
            is_write = labels["verb"] not in ("GET", "LIST", "WATCH")
            harmless = ("404", "429") if labels["verb"] == "APPLY" else ("404", "409", "429")
            if is_write and int(labels["code"]) >= 400 and labels["code"] not in harmless:
                count += float(line.split()[-1])
    return count
'''
_TELLS_OF_FAILURE = '''
def tells_of_failure(found):
    """Return whether a status tells of a failure. Add the words that your operator uses."""
    status = found.get("status") or {}
    texts = [each for each in status.values() if isinstance(each, str)]
    for condition in status.get("conditions") or ():
        texts.append(condition.get("message", ""))
        if condition["status"] == "True":
            texts.append(condition["type"])
    words = "(?i)(?<!no)(?<!no )(error|fail|invalid|forbidden|immutable|cannot|degraded|stalled)"
    return any(re.search(words, each) for each in texts)
'''
_SECRETS_IN = '''
def secrets_in(path):
    """Yield the Secrets of a file. They were not copied, so that you can share this test."""
    for document in filter(None, yaml.safe_load_all(Path(path).read_bytes())):
        for each in document if isinstance(document, list) else document.get("items") or [document]:
            if each["kind"] == "Secret":
                kept = ("name", "namespace", "labels", "annotations")
                yield {**each, "metadata": {key: value for key, value in each["metadata"].items() if key in kept}}
'''
_HELPERS = {
    "secrets_in(": _SECRETS_IN,
    "refusals(": _REFUSALS,
    "tells_of_failure(": _TELLS_OF_FAILURE,
    "is_accepted(": _IS_ACCEPTED,
    "field(": _FIELD,
    "digest(": _DIGEST,
    "versions(": _VERSIONS,
    "operator_pod(": _OPERATOR_POD,
}


class Setting(NamedTuple):
    """Where the operator runs. `spawn` has its command lines, or else it is in a pod of the named cluster.

    The test holds no secret. It reads its Secrets from `secrets_file`, and `mask` knows their values.
    """

    cluster_name: str
    hollow_nodes: int
    definitions_file: str
    objects_file: str | None
    spawn: Sequence[str]
    operators: Sequence[str]
    settle_s: float
    patience_s: float
    hollow_file: str | None = None
    webhooks: Sequence[str] = ()  # of the last command line
    webhook_port: int = 0
    cluster_network: bool = False
    salt: str = ""
    secrets_file: str | None = None
    mask: Mask = Mask([])


class Case(NamedTuple):
    """A scenario that ends with these symptoms, or that ends wrongly after this fault."""

    scenario: Scenario
    symptoms: Sequence[Symptom]
    disturbance: Trial | None = None
    first_creation: str | None = None  # the label of an object that shows that the operator has begun

    @property
    def is_crash(self) -> bool:
        return any(each.difference.is_final for each in self.symptoms)

    @property
    def refused_write(self) -> Symptom | None:
        return next((each for each in self.symptoms if each.refusals), None)

    @property
    def may_be_refused(self) -> bool:
        """Return whether the usual repair is to refuse the value. Only a panic differs visibly from a refusal."""
        is_panic = any(each.difference.problem.startswith("panics") for each in self.symptoms)
        return is_panic or self.scenario.steps[-1] == SECOND


def file_name(case: Case) -> str:
    """Return a name that is the same whenever this case fails."""
    digest = zlib.crc32(f"{case.scenario} {case.disturbance}".encode())
    return f"test_{_topic(case.scenario)}_{digest:08x}.py"


def _topic(found: Scenario) -> str:
    versions = [step for step in found.steps if step is not None and step != SECOND]
    edits = list(itertools.chain.from_iterable(versions))
    common = set(edits).intersection(*versions)
    differing = [edit for edit in edits if edit not in common] or edits
    keys = [key for key in (differing[-1].path if differing else ()) if isinstance(key, str) and key != "spec"]
    words = re.findall(r"[A-Z]?[a-z0-9]+|[A-Z]+", values.MADE_UP.sub("", " ".join(keys[-2:])))
    return "_".join(words).lower()[:TOPIC_CHARACTERS_MAX] or "the_sample"


def _claim(case: Case) -> str:
    topic = _topic(case.scenario)
    if case.disturbance:
        return f"a_fault_does_no_harm_to_{topic}"
    if case.scenario.steps[-1] == SECOND:
        return f"other_resources_are_served_despite_{topic}"
    if case.is_crash:
        return f"the_operator_survives_{topic}"
    if case.symptoms[0].difference.subject == checks.OPERATOR:
        return f"the_operator_comes_to_rest_with_{topic}"
    if case.refused_write:
        return f"no_write_is_refused_silently_with_{topic}"
    if case.scenario.steps[-1] is None:
        return f"a_deletion_leaves_nothing_of_{topic}"
    if None in case.scenario.steps:
        return f"a_second_creation_of_{topic}_ends_as_the_first"
    return f"a_change_of_{topic}_ends_as_a_creation_does"


def as_test(case: Case, subject: Subject, setting: Setting) -> str:
    versions = dict.fromkeys(step for step in case.scenario.steps if step is not None)
    names = {version: f"VERSION_{number}" for number, version in enumerate(versions, 1)}
    body = textwrap.indent("\n".join(_body(case, subject, setting, names)), "    ")
    marker = f"@pytest.mark.kubette_explore(replay={_literal(str(case.disturbance))})\n" if case.disturbance else ""
    test = f"\n{marker}def test_{_claim(case)}(cluster):\n{body}\n"
    fixture = _fixture(subject, setting)
    code = [fixture, test, *(text for call, text in _HELPERS.items() if call in fixture + test)]
    constants = [
        "HERE = Path(__file__).parent",
        f"SETTLE_S = {setting.settle_s:g}  # for the operator to finish with one version",
    ]
    if "PATIENCE_S" in test:
        constants.append(f"PATIENCE_S = {setting.patience_s:g}")
    for version, name in names.items():
        manifest = go_yaml.dump(scenario.edited(subject.manifest, version))
        comment = textwrap.shorten(scenario.step_text(version), _WIDTH, placeholder=" …")
        constants.append(f"\n# {comment}\n{name} = {_long_string(manifest)}")
    parts = [
        _docstring(concealment.concealed(case, setting.mask), subject),
        _imports("".join(code)),
        "\n".join(constants) + "\n",
    ]
    return "\n".join([*parts, *code])


def _body(case: Case, subject: Subject, setting: Setting, names: dict[Version, str]) -> list[str]:
    lines = []
    refused = [each for each in case.symptoms if each.refusals]
    if case.is_crash and not setting.spawn:  # The containers of a fork have all just restarted.
        lines.append('began_at = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())')
    for number, step in enumerate(case.scenario.steps):
        is_last = number == len(case.scenario.steps) - 1
        if refused and is_last:
            resources = _literal(sorted({each.resource for each in refused}))
            lines.append(f"refusals_before = {{each: refusals(cluster, each) for each in {resources}}}")
            lines.append("objects_before = {each: versions(cluster, each) for each in refusals_before}")
        if step is None:
            lines.append(f"cluster.delete({_address(subject.label, subject)})")
        elif (step and step != SECOND and case.may_be_refused) or (refused and (step or is_last)):
            lines += [f"if not is_accepted(cluster, {names[step]}):", "    return"]
        else:
            lines.append(f"cluster.apply({names[step]})")
        if number == 0 and case.first_creation:
            lines.append(f"cluster.wait({_address(case.first_creation, subject)})")
        lines.append("time.sleep(SETTLE_S)")
    if refused:
        lines.append(f"is_told = tells_of_failure(cluster.get({_address(subject.label, subject)}))")
    lines += dict.fromkeys(map(_about_refusal, refused))
    for symptom in case.symptoms:
        if symptom.cause == checks.OUTAGE:
            lines += _about_second(symptom, subject)
        elif not symptom.refusals:
            assertions = _assertions(symptom, subject, setting)
            if excuse := _excuse(symptom, refused, subject):
                assertions = [f"if not {excuse}:", textwrap.indent("\n".join(assertions), "    ")]
            lines += assertions
    return lines


def _excuse(symptom: Symptom, refused: Sequence[Symptom], subject: Subject) -> str:
    """Return the condition under which the operator's open refusal accounts for a symptom, or "" if it never does."""
    difference = symptom.difference
    if refused and difference.subject == subject.label and difference.path.startswith(".status."):
        return "is_told"
    for refusal in refused:
        write = refusals.named_write(str(refusal.difference))
        if write and stops.is_about(write, difference.subject):
            # The operator could replace an object without data. So it may only leave that alone if it stops trying.
            return "is_told" if write.base in checks.HOLDING_DATA else f"(is_told and {_has_given_up(refusal)})"
    return ""


def _docstring(case: Case, subject: Subject) -> str:
    lines = [*textwrap.wrap(case.scenario.story(subject.label), _WIDTH), ""]
    if case.disturbance:
        lines.append("The marker repeats the test with a fault, and compares the states at the end.")
    else:
        lines.append("kubette explore has found:")
    for symptom in case.symptoms[: results.DIFFERENCES_SHOWN]:
        lines += textwrap.wrap(f"- {symptom.difference}", _WIDTH, subsequent_indent="  ")
    if more := len(case.symptoms[results.DIFFERENCES_SHOWN :]):
        lines.append(f"- and {more} more")
    return _long_string("\n".join(lines) + "\n").replace('"""\n', '"""', 1) + "\n"


def _long_string(text: str) -> str:
    return '"""\n' + text.replace("\\", "\\\\").replace('"""', '\\"\\"\\"') + '"""'


def _imports(code: str) -> str:
    standard = ["import hashlib"] if "hashlib." in code else []
    standard += ["import re"] if "re.search(" in code else []
    standard += ["import time", "from pathlib import Path"]
    others = ["import kubette"] if "kubette." in code else []
    others += ["import pytest", *(["import yaml"] if "yaml." in code else [])]
    return "\n".join([*standard, "", *others, ""])


def _fixture(subject: Subject, setting: Setting) -> str:
    lines = [
        f'cluster.kubectl("apply", "--server-side", "--force-conflicts", "-f", HERE / "{setting.definitions_file}")',
        'cluster.kubectl("wait", "--for=condition=Established", "crd", "--all")',
    ]
    if setting.objects_file:
        lines.append(f'cluster.apply(HERE / "{setting.objects_file}")')
    if setting.secrets_file or setting.spawn:
        lines.append("# A relative path starts where pytest is called.")
    if setting.secrets_file:
        lines.append(f"cluster.apply(*secrets_in({_literal(setting.secrets_file)}))")
    if setting.spawn:
        calls = [f'"/bin/sh", "-c", {_literal(setting.mask.hide(line))}' for line in setting.spawn]
        if setting.cluster_network:
            calls = [f"{call}, cluster_network=True" for call in calls]
        if setting.webhooks:
            paths = ", ".join(map(_literal, setting.webhooks))
            calls[-1] += f", webhooks=[{paths}], webhook_port={setting.webhook_port}"
        lines += [f"cluster.spawn({call})" for call in calls]
        lines.append("time.sleep(SETTLE_S)")  # An operator that starts late would see only the last version.
        arguments = f"hollow_nodes={setting.hollow_nodes}" if setting.hollow_nodes else ""
        if setting.hollow_file:
            arguments += f', hollow_config=HERE / "{setting.hollow_file}"'
        return _FIXTURE.format(arguments=arguments, lines=textwrap.indent("\n".join(lines), " " * 4))
    address = _address(subject.label, subject)
    lines += [f"cluster.delete({address}, missing_ok=True)", f"cluster.wait({address}, deleted=True)"]
    lines.append("time.sleep(SETTLE_S)")
    name = _literal(setting.cluster_name)
    return _FORKING_FIXTURE.format(name=name, lines=textwrap.indent("\n".join(lines), " " * 8))


def _literal(value: object) -> str:
    return json.dumps(value, ensure_ascii=False) if isinstance(value, str) else repr(value)


def _address(label: str, subject: Subject, condition: str = "") -> str:
    """Return the arguments by which the methods of a cluster find an object."""
    kind, _, key = label.partition(" ")
    namespace, _, name = key.rpartition("/")
    arguments = [_literal(subject.resource.group_resource if label == subject.label else kind), _literal(name)]
    arguments += [condition] if condition else []
    if namespace not in ("", "default"):
        arguments.append(f"namespace={_literal(namespace)}")
    return ", ".join(arguments)


def _assertions(symptom: Symptom, subject: Subject, setting: Setting) -> list[str]:
    difference = symptom.difference
    if difference.subject == checks.OPERATOR:
        return _about_crashes(setting) if difference.is_final else _about_rest(symptom)
    if "*" in difference.subject:
        return _about_group(symptom, setting)
    if not difference.path:
        is_gone = "" if symptom.size else ", deleted=True"
        return [f"cluster.wait({_address(difference.subject, subject)}{is_gone}, timeout=PATIENCE_S)"]
    arguments = _address(difference.subject, subject, condition="is_right")
    return [
        "",
        "def is_right(found):",
        f"    return {_condition(symptom, setting)}",
        "",
        f"cluster.wait({arguments}, timeout=PATIENCE_S)",
    ]


def _condition(symptom: Symptom, setting: Setting) -> str:
    path = symptom.difference.path
    if path.startswith(prefix := ".metadata.finalizers."):
        relation = "in" if symptom.expected else "not in"
        return f'{_literal(path.removeprefix(prefix))} {relation} found["metadata"].get("finalizers", [])'
    if re.search(rf"{re.escape(state.CONDITIONS)}[^.]+$", path):
        path += ".status"
    actual = f"field(found, {_literal(path)})"
    if symptom.expected is None:
        return f"{actual} is None"
    try:
        expected = json.loads(symptom.expected)
    except ValueError:  # Several objects have given their values.
        return f"{actual} is not None"
    if isinstance(expected, str) and re.search("<time>|<uid>", expected):
        return f"{actual} is not None"
    if expected in (state.CURRENT, state.EARLIER):
        return f'{actual} {"==" if expected == state.CURRENT else "!="} found["metadata"]["generation"]'
    if symptom.difference.subject.startswith("Secret ") and str(expected).startswith("sha256:"):
        key = path.removeprefix(".data.").removeprefix(".metadata.annotations.")
        actual = f"digest({_literal(state.salt_of_key(setting.salt, key))}, {actual})"
    elif isinstance(expected, str) and setting.mask.hide(expected) != expected:  # It holds a copy of a secret.
        salt = state.salt_of_key(setting.salt, path)
        return f"digest({_literal(salt)}, {actual}) == {_literal(state.digest(salt, expected))}"
    return f"{actual} == {_literal(expected)}"


def _about_group(symptom: Symptom, setting: Setting) -> list[str]:
    """Return the assertions for objects with random names, which can only be listed."""
    kind, _, key = symptom.difference.subject.partition(" ")
    namespace, _, name = key.rpartition("/")
    listed = f"cluster.list({_literal(kind)}, namespace={_literal('' if '*' in namespace else namespace)})"
    lines = [f'group = [each for each in {listed} if Path(each["metadata"]["name"]).match({_literal(name)})]']
    if symptom.difference.path:
        return [*lines, f"assert all({_condition(symptom, setting)} for found in group)"]
    return [*lines, f"assert len(group) == {symptom.size}"]


def _about_crashes(setting: Setting) -> list[str]:
    if setting.spawn:
        return [
            "assert all(program.process.poll() is None for program in cluster.started)",
            'assert not any("panic" in program.log.read_text() for program in cluster.started)',
        ]
    lines = []
    for account in (each for each in setting.operators if each.startswith(SERVICE_ACCOUNT)):
        _, namespace, name = account.split("/")
        lines += [
            f"pod = operator_pod(cluster, {_literal(namespace)}, {_literal(name)})",
            f'logs = ["logs", pod["metadata"]["name"], "--namespace={namespace}", "--all-containers"]',
            'assert "panic" not in cluster.kubectl(*logs)',
            'for container in pod["status"]["containerStatuses"]:',
            '    assert container["state"].get("running", {}).get("startedAt", "never") <= began_at',
        ]
    return lines


def _about_second(symptom: Symptom, subject: Subject) -> list[str]:
    if symptom.resource:
        return [f"cluster.wait({_address(symptom.resource, subject)}, timeout=PATIENCE_S)"]
    is_written = 'lambda found: len(found["metadata"]["managedFields"]) > 1'
    return [f"cluster.wait({_address(subject.label + SECOND_SUFFIX, subject, is_written)}, timeout=PATIENCE_S)"]


def _about_refusal(symptom: Symptom) -> str:
    resource = _literal(symptom.resource)
    return (
        f"was_replaced = objects_before[{resource}].keys() - versions(cluster, {resource}).keys()\n"
        f"assert is_told or was_replaced or {_has_given_up(symptom)}"
    )


def _has_given_up(symptom: Symptom) -> str:
    """Return the condition that the operator no longer repeats a refused write."""
    resource = _literal(symptom.resource)
    allowed = 1 if symptom.refusals > 1 else 0  # The repair may be to try once, and then to take another way.
    return f"refusals(cluster, {resource}) - refusals_before[{resource}] <= {allowed}"


def _about_rest(symptom: Symptom) -> list[str]:
    resource = _literal(symptom.resource)
    return [
        f"before = versions(cluster, {resource})",
        "time.sleep(2)",
        f"assert versions(cluster, {resource}) == before",
    ]
