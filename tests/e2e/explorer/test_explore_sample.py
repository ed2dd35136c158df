"""`kubette explore --sample` finds a planted bug for each check, and passes the operator when it is repaired."""

import json
import os
import shlex
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

import kubette
from harness.checks import log_check

PLANTED = Path(__file__).with_name("planted_operators")
SPAWN = shlex.join([sys.executable, str(PLANTED / "shops.py")])
QUICK = ["--runs=2", "--settle=2s", "--patience=5s", "--jobs=2"]
SYMPTOMS = {
    'spec.title="Shop 2" -> sample': 'ConfigMap default/books-front .data.title is "Shop 2" instead of "Shop 1"',
    "spec.backup=true -> sample": "ConfigMap default/books-backup exists, but it should not",
    'spec.secretName="try7161a" -> sample': 'Shop default/books .status.phase is "Failed" instead of "Running"',
    "spec.replicas=0": "The operator exits with code 1: ZeroDivisionError",
    "spec.audit=true": 'The operator never comes to rest: it repeats "patch shops/status books"',
    "sample -> deleted": "ConfigMap kube-public/books is left after the deletion",
}


@pytest.fixture(scope="module")
def cluster():
    with tempfile.TemporaryDirectory(prefix="kubette-sample-") as home, log_check.no_faults_in(Path(home)):
        with kubette.Cluster.create(home=home, workers=0) as made:
            yield made


def run(cluster, directory, *words, bugs):
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}
    environment |= {"KUBETTE_HOME": cluster.env["KUBETTE_HOME"], "BUGS": bugs}
    command = [sys.executable, "-m", *words]
    done = subprocess.run(command, cwd=directory, env=environment, capture_output=True, text=True, check=False)
    return done.returncode, done.stdout + done.stderr


def explore(cluster, directory, *flags, bugs):
    words = ["kubette.cli", "explore", f"--name={cluster.name}", f"--sample={PLANTED / 'shop.yaml'}", *QUICK]
    code, printed = run(cluster, directory, *words, f"--spawn={SPAWN}", *flags, bugs=bugs)
    assert "Report: " in printed, printed
    return code, printed, json.loads((directory / "explore-report/report.json").read_text())["trials"]


@pytest.mark.batch
@pytest.mark.timeout(1800)
def test_each_planted_bug_is_found_with_its_smallest_scenario(tmp_path, cluster):
    code, printed, trials = explore(cluster, tmp_path, f"--max-findings={len(SYMPTOMS)}", bugs="all")
    findings = {trial["trial"]: trial for trial in trials if trial["verdict"] == "found"}
    assert (code, findings.keys()) == (1, SYMPTOMS.keys()), printed
    for line, symptom in SYMPTOMS.items():
        assert any(symptom in difference for difference in findings[line]["differences"]), printed
        assert (tmp_path / findings[line]["test"]).is_file()
    logs = [tmp_path / "explore-report" / name for name in findings["spec.replicas=0"]["logs"]]
    assert any("ZeroDivisionError" in log.read_text() for log in logs)
    assert " at planted_operators/shops.py:" in findings["spec.replicas=0"]["differences"][0]
    assert findings["spec.replicas=0"]["stack"][0].startswith("Traceback")


def explore_tills(cluster, directory, *flags, bugs):
    spawn = shlex.join([sys.executable, str(PLANTED / "tills.py")])
    operator = [
        f"--sample={PLANTED / 'tills.yaml'}",
        f"--spawn={spawn}",
        f"--webhooks={PLANTED / 'tills_webhook.yaml'}",
    ]
    words = ["kubette.cli", "explore", f"--name={cluster.name}", "--report-dir=tills", *operator, *QUICK, *flags]
    return run(cluster, directory, *words, bugs=bugs)


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_hidden_bugs_are_found_across_a_resumed_search_and_stay_until_their_repair(tmp_path, cluster):
    def findings():
        return {each["trial"]: each for each in json.loads((tmp_path / "tills/findings.json").read_text())["findings"]}

    _, printed = explore_tills(cluster, tmp_path, "--max-findings=1", bugs="all")
    assert printed.index("listens on port 18081") < printed.index("asking the API")
    first = findings()
    code, printed = explore_tills(cluster, tmp_path, "--max-findings=2", "--resume", bugs="all")
    found = findings()
    assert (code, len(found)) == (1, 3), printed
    assert [found[line]["number"] for line in first] == [1]
    (crash,) = found['spec.currency="CHF"']["differences"]
    assert crash.startswith("The operator fails in its webhook: KeyError: 'CHF' at planted_operators/tills.py:")
    outage = found['spec.float="plenty" -> second']
    assert "cannot decode the list of tills" in (tmp_path / f"tills/finding-{outage['number']}.md").read_text()
    assert "ConfigMap market/front-printer exists" in printed
    report = (tmp_path / "tills/report.json").read_text()
    assert "we do not take that" in report

    code, printed = run(cluster, tmp_path, "kubette.cli", *shlex.split(outage["replay"])[1:], bugs="none")
    assert (code, findings().keys()) == (0, found.keys() - {outage["trial"]}), printed
    assert (tmp_path / "tills/report.json").read_text() == report
    code, printed = explore_tills(cluster, tmp_path, "--budget=1s", bugs="none")
    assert (code, list(tmp_path.glob("tills/finding-*"))) == (0, []), printed


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_the_written_tests_of_a_webhook_and_of_a_second_resource_fail_until_the_repair(tmp_path, cluster):
    explore_tills(
        cluster, tmp_path, '--replay=spec.currency="CHF"', '--replay=spec.float="plenty" -> second', bugs="all"
    )
    (tmp_path / "pytest.ini").touch()
    for bugs, summary in (("all", "2 failed in"), ("none", "2 passed in")):
        _, printed = run(cluster, tmp_path, "pytest", "-q", "tills", bugs=bugs)
        assert summary in printed, printed


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_the_replays_and_the_written_tests_fail_until_the_repair(tmp_path, cluster):
    explore(cluster, tmp_path, *(f"--replay={line}" for line in SYMPTOMS), bugs="all")
    (tmp_path / "pytest.ini").touch()
    for bugs, summary in (("all", f"{len(SYMPTOMS)} failed in"), ("none", f"{len(SYMPTOMS)} passed in")):
        _, printed = run(cluster, tmp_path, "pytest", "-q", "explore-report", bugs=bugs)
        assert summary in printed, printed
    code, printed, trials = explore(cluster, tmp_path, *(f"--replay={line}" for line in SYMPTOMS), bugs="none")
    assert (code, [trial["verdict"] for trial in trials]) == (0, ["passed"] * len(SYMPTOMS)), printed


@pytest.mark.long
@pytest.mark.timeout(3600)
def test_the_repaired_operator_passes_the_checks_and_the_faults(tmp_path, cluster):
    code, printed, trials = explore(cluster, tmp_path, "--budget=10m", bugs="none")
    assert code == 0, printed
    passed = [trial["trial"] for trial in trials if trial["verdict"] == "passed"]
    assert "Fields refused: spec.engine; spec.region." in printed
    assert "sample -> spec.backup=true" in passed, printed
    assert any(" with kill " in line for line in passed), printed


def fields(**properties):
    return {"type": "object", "properties": properties}


def one_of(*choices):
    return {"type": "integer" if isinstance(choices[0], int) else "string", "enum": list(choices)}


OPEN = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
TEXT = {"type": "string"}
CLAIM = fields(accessModes={"type": "array", "items": TEXT}, resources=OPEN, volumeMode=TEXT)
CLAIMS = {"type": "array", "items": fields(apiVersion=TEXT, kind=TEXT, metadata=fields(name=TEXT), spec=CLAIM)}
BRIEF = ["--budget=5m"]  # A search that misses a bug would otherwise try faults for a quarter of an hour.


def explore_depots(cluster, directory, properties, *flags, bugs):
    """Explore the operator of depots with a CRD that has only some fields. Return the output and `report.json`."""
    schema = {"openAPIV3Schema": fields(spec=fields(**properties), status=OPEN)}
    version = {"name": "v1", "served": True, "storage": True, "subresources": {"status": {}}, "schema": schema}
    names = {"kind": "Depot", "plural": "depots"}
    definition = {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": "depots.shop.example"},
        "spec": {"group": "shop.example", "scope": "Namespaced", "names": names, "versions": [version]},
    }
    depot = {"apiVersion": "shop.example/v1", "kind": "Depot", "metadata": {"name": "north"}, "spec": {}}
    (directory / "depot.yaml").write_text(f"{json.dumps(definition)}\n---\n{json.dumps(depot)}")
    spawn = shlex.join([sys.executable, str(PLANTED / "depots.py")])
    words = ["kubette.cli", "explore", f"--name={cluster.name}", "--sample=depot.yaml", f"--spawn={spawn}", *QUICK]
    _, printed = run(cluster, directory, *words, *flags, bugs=bugs)
    assert "Report: " in printed, printed
    return printed, json.loads((directory / "explore-report/report.json").read_text())


def found_in(report):
    return [trial for trial in report["trials"] if trial["verdict"] == "found"]


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_two_bugs_behind_one_pod_template_are_two_findings(tmp_path, cluster):
    template = fields(spec=fields(priority=one_of(2), serviceAccountName=one_of("clerk")))
    printed, report = explore_depots(
        cluster, tmp_path, {"template": template}, "--max-findings=2", *BRIEF, bugs="paused,account"
    )
    first, second = sorted(" ".join(each["differences"]) for each in found_in(report))
    assert ".spec.paused is true" in first, printed
    assert 'serviceAccountName is "clerk"' in second, printed


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_each_panic_is_reported_with_its_own_place_and_its_stack(tmp_path, cluster):
    properties = {"colour": one_of("blue", "red")}
    printed, report = explore_depots(cluster, tmp_path, properties, "--max-findings=2", *BRIEF, bugs="panics")
    places = sorted(each["differences"][0].split()[-1] for each in found_in(report))
    assert places == ["paint/blue.go:11", "paint/red.go:11"], printed
    assert "shop.example/depots/paint.mix()" in (tmp_path / "explore-report/finding-1.md").read_text()


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_a_size_that_equals_the_operators_default_is_followed_at_once_by_another(tmp_path, cluster):
    properties = {"diskSize": TEXT}
    printed, report = explore_depots(cluster, tmp_path, properties, "--jobs=1", "--max-findings=1", bugs="size")
    assert [each["trial"] for each in found_in(report)] == ['spec.diskSize="3Gi" -> sample'], printed


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_a_refused_change_of_a_claim_template_is_a_finding_until_the_status_tells_of_it(tmp_path, cluster):
    properties = {"volumeClaimTemplates": CLAIMS}
    printed, report = explore_depots(cluster, tmp_path, properties, "--max-findings=1", *BRIEF, bugs="silent")
    (finding,) = found_in(report)
    assert '"resources":{"requests":{"storage":"1Gi"}}' in finding["trial"], printed
    assert 'does not say in its status that the API refuses "update statefulsets north"' in finding["differences"][0]

    (tmp_path / "pytest.ini").touch()
    for bugs, summary in (("silent", "1 failed in"), ("none", "1 passed in")):
        _, printed = run(cluster, tmp_path, "pytest", "-q", "explore-report", bugs=bugs)
        assert summary in printed, printed
    printed, _ = explore_depots(cluster, tmp_path, properties, f"--replay={finding['trial']}", bugs="none")
    assert "Finding 1 is gone" in printed, printed


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_a_finding_stays_until_both_its_refused_write_and_its_stale_label_are_mended(tmp_path, cluster):
    properties = {"labels": {"type": "object", "additionalProperties": TEXT}}
    replay = '--replay=spec.labels={"zone":"east"} -> sample'
    printed, _ = explore_depots(cluster, tmp_path, properties, replay, bugs="selector,merges")
    assert 'the API refuses "update deployments north"' in printed
    assert "ConfigMap default/north .metadata.labels.zone" in printed

    (tmp_path / "pytest.ini").touch()
    (test,) = tmp_path.glob("explore-report/test_*.py")
    for bugs, is_mended in (("selector", False), ("declines,merges", False), ("declines", True)):
        _, printed = run(cluster, tmp_path, "pytest", "-q", test, bugs=bugs)
        assert ("1 passed in" if is_mended else "1 failed in") in printed, printed
        printed, _ = explore_depots(cluster, tmp_path, properties, replay, bugs=bugs)
        assert ("Finding 1 is gone" in printed) == is_mended, printed
        assert (tmp_path / "explore-report/finding-1.md").exists() != is_mended


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_a_replay_tries_the_variants_of_a_finding_before_it_closes_the_finding(tmp_path, cluster):
    template = fields(spec=fields(serviceAccountName=one_of("clerk")))
    properties = {"diskSize": TEXT, "template": template}
    replay = '--replay=spec.diskSize="3Gi" -> sample'
    explore_depots(cluster, tmp_path, properties, replay, bugs="size")
    # A search would list this if it took the two bugs for one.
    variant = 'spec.template={"spec":{"serviceAccountName":"clerk"}} -> sample'
    index = json.loads((tmp_path / "explore-report/findings.json").read_text())
    index["findings"][0]["variants"] = {variant: ["Deployment default/north .spec.template.spec.serviceAccountName is"]}
    (tmp_path / "explore-report/findings.json").write_text(json.dumps(index))

    printed, _ = explore_depots(cluster, tmp_path, properties, replay, bugs="account")
    assert f"Finding 1 stays, because another of its trials has not passed: {variant}" in printed, printed
    printed, _ = explore_depots(cluster, tmp_path, properties, replay, bugs="none")
    assert list(tmp_path.glob("explore-report/finding-*.md")) == [], printed


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_a_fault_that_only_changes_the_leader_passes(tmp_path, cluster):
    fault = "fail program/1 500 --nth=1 --verb=update --resource=configmaps --at-step=2"
    line = f'sample -> spec.diskSize="3Gi" with {fault}'
    printed, _ = explore_depots(cluster, tmp_path, {"diskSize": TEXT}, f"--replay={line}", bugs="none")
    assert "No findings in 1 of 1 trials (1 passed" in printed, printed


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_a_pod_template_that_is_passed_on_whole_does_not_hold_up_a_later_field(tmp_path, cluster):
    texts = ("hostname", "subdomain", "schedulerName", "serviceAccountName", "priorityClassName", "runtimeClassName")
    switches = ("hostIPC", "hostNetwork", "setHostnameAsFQDN", "enableServiceLinks", "automountServiceAccountToken")
    pod = dict.fromkeys(texts, one_of("a")) | {name: {"type": "boolean", "enum": [True]} for name in switches}
    # The deeper field would come after the whole template.
    deep = fields(outer=fields(inner=fields(switch=fields(last=one_of(1)))))
    properties = {"template": fields(spec=fields(**pod)), "deep": deep}
    printed, report = explore_depots(cluster, tmp_path, properties, "--jobs=1", "--max-findings=1", bugs="deep")
    assert len(found_in(report)) == 1, printed
    changed = [each["trial"] for each in report["trials"] if "spec.template.spec." in each["trial"]]
    assert len([line for line in changed if " with " not in line]) == 4, printed
    assert "The operator seems to pass these on whole, so most of their fields come last: spec.template." in printed


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_a_search_whose_budget_has_ended_prepares_only_the_one_fault_that_it_owes(tmp_path, cluster):
    # With many undisturbed runs, the second cluster is ready while the first still prepares its scenario.
    printed, report = explore_depots(cluster, tmp_path, {}, "--faults=kill", "--budget=1s", "--runs=6", bugs="none")
    assert printed.count("Trying faults in") == 1, printed
    assert any(" with kill " in each["trial"] for each in report["trials"]), printed


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_the_repaired_operator_of_depots_passes(tmp_path, cluster):
    template = fields(spec=fields(priority=one_of(2), serviceAccountName=one_of("clerk")))
    properties = {"template": template, "diskSize": TEXT, "volumeClaimTemplates": CLAIMS}
    printed, report = explore_depots(cluster, tmp_path, properties, *BRIEF, bugs="none")
    assert found_in(report) == [], printed
    assert "Fields refused: spec.volumeClaimTemplates." in printed
    assert any(" with " in each["trial"] for each in report["trials"]), printed
