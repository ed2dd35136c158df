"""JSONPath, Go templates and KYAML: the real kubectl says what each one gives. It is asked once for all of them."""

import json
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from harness.session import judges
from kubette.apimachinery import go_template, jsonpath, jsonpath_syntax
from kubette.kubeadm.cli import kyaml

pytestmark = pytest.mark.needs("kubectl")

CREATE = ("create", "deployment", "web", "--image=nginx", "--image=busybox:1", "--replicas=4", "--dry-run=client")
BETWEEN = "\n====\n"
CONTAINERS = ".spec.template.spec.containers"
POD_SPEC = {"containers": [{"name": "nginx"}, {"name": "busybox"}]}
JSONPATH = (
    "{.kind}",
    "of {.metadata.name}, {.spec.replicas}",
    f"{{{CONTAINERS}[*].name}}",
    f'{{range {CONTAINERS}[*]}}{{.name}}{{"\\t"}}{{.image}}{{"\\n"}}{{end}}',
    f"{{range {CONTAINERS}[*]}}{{.name}}{{'\\n'}}{{end}}",
    f'{{{CONTAINERS}[?(@.name=="nginx")].image}}',
    f"{{{CONTAINERS}[?(@.name!='nginx')]}}",
    f"{{{CONTAINERS}[?(@.resources)].name}}",
    f"{{{CONTAINERS}[0:1].name}} {{{CONTAINERS}[1:].name}} {{{CONTAINERS}[-1].name}} {{{CONTAINERS}[0,1].name}}",
    "{..image}",
    "{$.kind}{@.apiVersion}",
    "{['kind','apiVersion']}",
    "{.metadata['name']}",
    "{.nothing}{.nothing[7].name}",
    "{.metadata}",
    ".kind",
    f"{{.metadata.labels.*}} {{{CONTAINERS}[-2].name}}",
    r"{.metadata['labels.app']}|{.metadata['labels\.app']}|{.metadata .name}",
    f"{{range {CONTAINERS}[*]}}{{$.name}}{{$.kind}}{{end}}",
    f"{{{CONTAINERS}[?( @.name < 'c' )].name}} {{{CONTAINERS}[::2].name}} {{{CONTAINERS}[1:1].name}}",
    f"{{{CONTAINERS}[*]['name','image']}}",
    r'{"\x41\u00e9"}{1.5}{12345678.5}{true}',
)
GO_TEMPLATES = (
    "{{.metadata.name}} {{.spec.replicas}} {{.nothing}}",
    f'{{{{range {CONTAINERS}}}}}{{{{.name}}}}={{{{.image}}}}{{{{"\\n"}}}}{{{{end}}}}',
    f"{{{{range $i, $c := {CONTAINERS}}}}}{{{{$i}}}}:{{{{$c.name}}}} {{{{end}}}}",
    "{{range $name, $value := .metadata.labels}}{{$name}}={{$value}}{{end}}",
    "{{range .nothing}}a{{else}}none{{end}}",
    "{{if .nothing}}a{{else if .metadata}}b{{else}}c{{end}}",
    "{{with .metadata.labels}}{{.app}} of {{$.kind}}{{end}}",
    "{{$x := .metadata.name}}{{$x}}",
    f'{{{{(index {CONTAINERS} 0).name}}}} {{{{index .metadata.labels "app"}}}} {{{{len {CONTAINERS}}}}}',
    '{{ .metadata.name | printf "%v-%q-%s" .spec.replicas "x" }}',
    '{{true}} {{false}} {{printf "%03d%%" 7}} {{exists .nothing "a"}} {{if .kind}}{{.kind}}{{end}}',
    "a   {{- /* nothing */ -}}   b",
    '{{eq .kind "a" "Deployment"}} {{ne .kind "a"}} {{if and (eq .kind "Deployment") (gt .spec.replicas 3)}}y{{end}}',
    "{{and .kind .nothing}} {{or .nothing .kind}} {{not .kind}}",
    f"{{{{.metadata}}}} {{{{{CONTAINERS}}}}}",
    '{{exists .metadata "name"}} {{"YQ==" | base64decode}} {{slice .kind 1 3}} {{print 1 2 "a" `b`}} {{println "a" 1}}',
)


def kubectl(form: str, *words: str) -> str:
    return subprocess.run(
        [judges.find("kubectl") or "", *(words or CREATE), "-o", form],
        capture_output=True,
        text=True,
        timeout=30,
        check=True,
    ).stdout


@pytest.mark.parametrize(
    ("form", "templates", "render"),
    [("jsonpath", JSONPATH, jsonpath.render), ("go-template", GO_TEMPLATES, go_template.render)],
)
def test_templates_give_what_kubectl_gives(
    form: str, templates: tuple[str, ...], render: Callable[[str, object], str]
) -> None:
    document = json.loads(kubectl("json"))
    expected = kubectl(f"{form}={BETWEEN.join(templates)}").split(BETWEEN)
    assert dict(zip(templates, (render(each, document) for each in templates), strict=True)) == dict(
        zip(templates, expected, strict=True)
    )


def test_kyaml_is_kubectls(tmp_path: Path) -> None:
    """Texts of several lines, quotes and blanks at the beginning; lists of objects and of texts."""
    texts = {
        "plain": "yes",
        "empty": "",
        "lines": 'a\\b\n  "c"\n\n\td\u00a0',
        "ended": "x\ny\n",
        "blank": " x",
        "tab": "a\tb",
        "smile": "\U0001f600é",
    }
    owners = [
        {"apiVersion": "v1", "kind": "Pod", "name": name, "uid": name, "controller": name == "a"} for name in "ab"
    ]
    metadata = {"name": "x", "finalizers": ["a/b", "c/d"], "ownerReferences": owners}
    (tmp_path / "map").write_text(
        json.dumps({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": texts})
    )
    in_forms = [kubectl(form, "label", "--local", "-f", str(tmp_path / "map"), "a=b") for form in ("json", "kyaml")]
    assert kyaml.dump(json.loads(in_forms[0])) == in_forms[1]


@pytest.mark.parametrize(
    "template",
    [
        "{.kind",
        '{.metadata["name"]}',
        "{.metadata[*]}",
        "{end}",
        f"{{{CONTAINERS}[2]}}",
        f"{{{CONTAINERS}[0:3]}}",
        f"{{{CONTAINERS}[?(@.name==1)]}}",
        f"{{{CONTAINERS}[?(@.name='nginx')]}}",
    ],
)
def test_a_wrong_jsonpath_is_refused_for_kubectls_reason(template: str) -> None:
    with pytest.raises(subprocess.CalledProcessError) as real:
        kubectl(f"jsonpath={template}")
    with pytest.raises(jsonpath_syntax.JsonPathError) as ours:
        jsonpath.render(template, {"kind": "Deployment", "metadata": {}, "spec": {"template": {"spec": POD_SPEC}}})
    assert str(ours.value) in real.value.stderr


@pytest.mark.parametrize(
    "template",
    [
        "{{.a",
        "{{end}}",
        "{{if .a}}",
        "{{nope}}",
        "{{.a.b}}",
        "{{$x}}",
        '{{index .a "b"}}',
        "{{(len .a}}",
        "{{}}",
        "{{.a)}}",
        "{{1 2}}",
    ],
)
def test_what_is_no_go_template_is_refused(template: str) -> None:
    with pytest.raises(go_template.GoTemplateError):
        go_template.render(template, {"a": [1]})
