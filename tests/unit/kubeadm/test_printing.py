"""Completions, versions, defaults and output formats."""

import json

import pytest
import yaml

from kubette.component_base import version
from kubette.kubeadm import cli
from kubette.kubeadm.cli import kyaml


@pytest.fixture
def printed(capsys, monkeypatch):
    def run(command):
        assert cli.main(command.split(" ")) == 0
        return capsys.readouterr().out

    monkeypatch.setenv(version.VARIABLE, "v1.34.0")
    return run


def test_commands_flags_and_shells_are_completed(printed):
    for typed, offered in {
        "he": "help :4",
        "token ": "create delete generate list :4",
        "token odd ": ":0",
        "token create --tt": "--ttl :4",
        "completion z": "zsh :4",
        "init phase etcd ": "local :4",
    }.items():
        assert printed(f"__completeNoDesc {typed}").split() == offered.split()
    assert printed("__complete vers") == "version\tShow which release this kubeadm is\n:4\n"
    assert "__complete" in printed("completion bash")


def test_the_version_is_short_or_a_go_struct(printed):
    assert printed("version -o short") == "v1.34.0\n"
    assert printed("version").startswith('kubeadm version: &version.Info{Major:"1", Minor:"34", ')


def test_the_components_defaults_are_printed_on_request(printed):
    kinds = ["KubeletConfiguration", "KubeProxyConfiguration"]
    found = yaml.safe_load_all(printed(f"config print init-defaults --component-configs {','.join(kinds)}"))
    assert [each["kind"] for each in found] == ["InitConfiguration", "ClusterConfiguration", *kinds]
    assert cli.main(["config", "print", "init-defaults", "--component-configs=Odd"]) == 1


def test_an_upgrade_includes_etcd_and_certificates_by_default(printed):
    found = yaml.safe_load(printed("config print upgrade-defaults"))
    work = {"certificateRenewal": True, "etcdUpgrade": True, "imagePullPolicy": "IfNotPresent", "imagePullSerial": True}
    assert (found["apply"], found["node"], found["plan"]) == (work, work, {"etcdUpgrade": True})


def test_a_jsonpath_can_be_printed_as_json(printed):
    assert json.loads(printed("config images list -o jsonpath-as-json={.kind}")) == ["Images"]


def test_kyaml_is_read_back_as_the_same_document():
    document = {"texts": ["a\n b\nc", "a\n", '"\\\x01\u200b'], "empty": [{}, []], "others": [1, None, True]}
    assert yaml.safe_load(kyaml.dump(document)) == document
    assert kyaml.dump({"a": [{"b": [1]}]}) == "---\n{\n  a: [{\n    b: [\n      1,\n    ],\n  }],\n}\n"
