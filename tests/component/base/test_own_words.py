"""Our help is our own writing: no ten words in a row are also in the help of the real program."""

import re
import subprocess
import urllib.request
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import Path

import pytest

from harness.etcd import etcd_processes as etcd
from harness.etcd.etcd_processes import OURS, REAL
from harness.processes import warm_programs
from harness.processes.ports import free_ports
from harness.session import judges
from kubette.component_base.installation.programs import PROGRAMS

pytestmark = pytest.mark.slow

RUN_WORDS = 10
JUDGED = (
    "etcd",
    "etcdctl",
    "kube-apiserver",
    "kube-controller-manager",
    "kube-proxy",
    "kube-scheduler",
    "kubeadm",
    "kubelet",
)
# These parts of a help text are upstream's on purpose, so a run ends at them.
_NAMES = re.compile(
    r"""
    ^(?:Usage|USAGE):\n.*               # the syntax of a command
    | ^\ +(?:-\w,\ )?--\S+              # the name of a flag
    | ^.*=true\|false\ \(.*             # a feature gate
    | ^\ +[\w-]+\ controllers:.*        # the list of controllers
    """,
    re.MULTILINE | re.VERBOSE,
)
_COMMANDS = re.compile(r"^(?:Available Commands|COMMANDS):\n(.*?)\n\n", re.MULTILINE | re.DOTALL)
_COMMAND_NAME = re.compile(r"^\t([^\t]+)|^ +([\w.-]+)", re.MULTILINE)
ADVICE = (
    "these words are upstream's, so tell a learner in your own words what the thing does and when to change it. "
    "The help of a kubelet flag that sets a field is in components/kubette/program_options/kubelet/field_help.py"
)


def runs_of(text: str) -> set[str]:
    """Return each run of words, without case and punctuation. A path or a name with dashes is one word."""
    words = re.sub(r"[^\w\s]", "", text.lower()).split()
    return {" ".join(words[at : at + RUN_WORDS]) for at in range(len(words) - RUN_WORDS + 1)}


def shared_runs(ours: str, theirs: str) -> list[str]:
    our_runs = {run for description in _NAMES.split(ours) for run in runs_of(description)}
    their_runs = runs_of(theirs)
    assert our_runs, ours
    assert their_runs, theirs
    return sorted(our_runs & their_runs)


def our_help(program: str, api: str, words: Sequence[str]) -> str:
    module = PROGRAMS[program].partition(":")[0]
    code, stdout, stderr = warm_programs.run(
        module, [*words, "--help"], stdin=b"", environment=etcd.environment(api=api)
    )
    assert code == 0, stderr
    return (stdout + stderr).decode()


def real_help(program: str, api: str, words: Sequence[str]) -> str:
    command = [str(judges.find(program)), *words, "--help"]
    return subprocess.check_output(command, stderr=subprocess.STDOUT, text=True, env=etcd.environment(api=api))


def pages(help_of: Callable[[Sequence[str]], str], words: Sequence[str] = ()) -> Iterator[str]:
    """Yield the help of a command and of those below it."""
    page = help_of(words)
    yield page
    for table in _COMMANDS.findall(page):
        for row in _COMMAND_NAME.finditer(table):
            name = row[0].split()
            # kubeadm's phases and certificates are many, and their parents' pages already describe them.
            if name not in (["help"], ["phase"]) and "renew" not in words:
                yield from pages(help_of, [*words, *name])


@pytest.mark.parametrize(
    ("program", "api"),
    [
        *(pytest.param(name, "3", marks=pytest.mark.needs(name), id=name) for name in JUDGED),
        pytest.param("etcdctl", "2", marks=pytest.mark.needs("etcdctl"), id="etcdctl-v2"),
    ],
)
def test_no_help_repeats_the_real_programs_words(program: str, api: str) -> None:
    ours = "\n".join(pages(partial(our_help, program, api)))
    theirs = "\n".join(pages(partial(real_help, program, api)))
    assert shared_runs(ours, theirs) == [], ADVICE


@pytest.mark.needs("etcd")
def test_no_metric_of_etcd_repeats_the_real_ones_words(tmp_path: Path) -> None:
    texts = {}
    for kind in (OURS, REAL):
        with (
            etcd.serving(kind, tmp_path / kind, free_ports(2)) as member,
            urllib.request.urlopen(f"{member.url}/metrics", timeout=60) as response,
        ):
            texts[kind] = "\n".join(re.findall(r"^# HELP \S+ (.*)", response.read().decode(), re.MULTILINE))
    assert shared_runs(texts[OURS], texts[REAL]) == [], ADVICE
