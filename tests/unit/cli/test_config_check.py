"""`kubette config check` refuses what `up` refuses, and every reader of kubette's own files names a look-alike."""

import re
from pathlib import Path

import pytest

from kubette.cli.__main__ import main
from kubette.cluster import config_file, lifecycle
from kubette.cluster.access import kubeconfig_file
from kubette.cluster.config import ClusterConfig
from kubette.cluster.errors import ClusterError, CommandError, ConfigError
from kubette.cluster.progress import Progress
from kubette.explorer.generated import preparation
from kubette.library.webhooks import registration
from kubette.machines import spec
from kubette.tools.chaos import player
from kubette.tools.lab import library

HEAD = "apiVersion: kubette.io/v1alpha1\nkind: Cluster\n"
KIND_HEAD = "apiVersion: kind.x-k8s.io/v1alpha4\nkind: Cluster\n"
HOLLOW = "hollowNodes: 4\nhollowConfig: "
NAMED_FILES = {
    "misspelt.yaml": "pools: [{name: gpu, cuont: 4}]",
    "pasted.yaml": "pools:\n- name: gpu\n  count:\u00a04\n",
    "devices.yaml": "pools: [{name: gpu, devices: [{driver: gpu.example.com, name: gpu, count: 8}]}]",
}


@pytest.fixture
def file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("KUBETTE_HOME", str(tmp_path / "home"))
    for name, text in NAMED_FILES.items():
        (tmp_path / name).write_text(text)
    return tmp_path / "cluster.yaml"


@pytest.mark.parametrize(
    ("settings", "cause"),
    [
        (HOLLOW + "misspelt.yaml", "cuont"),
        (HOLLOW + "missing.yaml", "missing.yaml: no such file"),
        (HOLLOW + "pasted.yaml", "pasted.yaml: line 3, column 9 has the character U+00A0"),
        (HOLLOW + "devices.yaml\nkubernetesVersion: '1.33'", "devices need Kubernetes 1.34"),
        ("hollowConfig: devices.yaml", "needs --hollow-nodes"),
        ("mounts: ['missing:/data']", "missing at /data: no such file"),
        ("machines: [{role: worker, mounts: ['pasted.yaml/below:/data:create']}]", "not a directory"),
        ("offline: true\negress: relay", "is offline"),
    ],
)
def test_the_check_refuses_what_up_refuses_in_the_same_words(settings: str, cause: str, file: Path, capsys) -> None:
    file.write_text(HEAD + settings)
    with pytest.raises(CommandError, match=re.escape(cause)) as refusal:
        lifecycle.create(ClusterConfig.from_dict(config_file.read(str(file))), Progress())
    assert main(["config", "check", str(file)]) == 1
    assert capsys.readouterr().err == f"error: {refusal.value}\n"


@pytest.mark.parametrize(
    ("settings", "cause"),
    [
        ("upstream: ./missing", "is not a directory"),
        ("upstream: v1.12.0", "cannot run upstream's v1.12.0"),
        pytest.param("from: misspelt.yaml", "is not a cluster's database", marks=pytest.mark.more),
        (HOLLOW + "devices.yaml\u200b", "in the configuration, line 4, column 27 has the character U+200B"),
        ("extraArgs: {kube-apiserver: {event\u2011ttl: 6h}}", "line 3, column 35 has the character U+2011"),
    ],
)
def test_the_check_looks_at_programs_inputs_and_flags(settings: str, cause: str, file: Path, capsys) -> None:
    file.write_text(HEAD + settings)
    assert main(["config", "check", str(file)]) == 1
    assert cause in capsys.readouterr().err


def test_the_check_creates_and_downloads_nothing(file: Path) -> None:
    # Upstream's API server may know a flag that ours does not.
    upstream = "upstream: v1.36.5\nextraArgs: {kube-apiserver: {novel: a}}\n"
    file.write_text(HEAD + upstream + "mounts: ['new/a:/a:create', 'new:/all']\n" + HOLLOW + "devices.yaml")
    assert main(["config", "check", str(file)]) == 0
    assert {path.name for path in file.parent.iterdir()} == {file.name, *NAMED_FILES}


@pytest.mark.parametrize(
    ("text", "line", "name"),
    [
        (HEAD.replace(" ", "\u00a0", 1), 1, "no-break space"),
        (HEAD + "# a\u00a0\u201ccomment\u201d\nworkers: 3\u200b\n", 4, "zero width space"),
        (HEAD + "machines:\n\u00a0\u00a0- role: worker\n\u00a0\u00a0\u00a0\u00a0name: a\n", 4, "no-break space"),
        (HEAD + "machines:\n\t- role: worker\n", 4, "tab"),
        (HEAD + "machines:\n\u2013 role: worker\n", 4, "en dash"),
        (HEAD + 'context: "a \u201cb\u201d"\nworkers: 1\u202f\n', 4, "narrow no-break space"),
        (HEAD + "style: \u2018systemd\u2019\n", 3, "left single quotation mark"),
        (HEAD + "name: \ufeffa\n", 3, "byte order mark"),
        (HEAD + "w\u043erkers: 1\n", 3, "cyrillic small letter o"),
        (HEAD + "workers\uff1a 1\nname: a\n", 3, "fullwidth colon"),
        (HEAD + "# ééééééééé\nname: a\x01\n\n\n\n", 4, "control character"),
        (KIND_HEAD + "kubeadmConfigPatches:\n- |\n  kind:\u00a0InitConfiguration\n  a: b\n", 5, "no-break space"),
    ],
)
@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
def test_the_character_that_causes_an_error_is_named(text: str, line: int, name: str, encoding: str, file) -> None:
    file.write_text(text, encoding, newline="\r\n")
    with pytest.raises(ConfigError, match=rf"line {line}, column \d+ has the character U\+\w+ \({name}\)"):
        config_file.read(str(file))


@pytest.mark.parametrize("mistake", ["wrokers: 1", "workers: [1", "workers: 1\nworkers: 2"])
def test_a_harmless_character_is_neither_refused_nor_blamed(mistake: str, file: Path) -> None:
    harmless = HEAD + '# a\u00a0\u2013\tb\ncontext: "\u201cmine\u201d"\n'
    file.write_text(harmless)
    assert config_file.read(str(file)) == {"context": "\u201cmine\u201d"}
    file.write_text(harmless + mistake)
    with pytest.raises(ConfigError) as refusal:
        config_file.read(str(file))
    assert "U+" not in str(refusal.value)


@pytest.mark.parametrize(
    "read",
    [
        lambda path: player.read(str(path), spec.plan("one", 1, 1, "v1.36.0")),
        lambda path: library.find(str(path)),
        lambda path: preparation.read(str(path)),
        lambda path: registration.read([path]),
        kubeconfig_file.read,
    ],
    ids=["chaos", "exercise", "sample", "webhooks", "kubeconfig"],
)
def test_the_other_readers_name_it_too(read, file: Path) -> None:
    file.write_text("# pasted\nkind:\u00a0a\n\nname: b\n")
    with pytest.raises(ClusterError, match=r"cluster.yaml: line 2, column 6 has the character U\+00A0"):
        read(file)


def test_a_scale_test_names_it_too(file: Path, capsys) -> None:
    file.write_text("steps:\n- name: a\n  hold: 5s\u00a0\n")
    assert main(["scale-test", str(file)]) == 1
    assert "line 3, column 11 has the character U+00A0" in capsys.readouterr().err
