"""Builds the tree of commands for help and completion, in cobra's layout."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any

from kubette.component_base.cli.flags import FlagSet
from kubette.kubeadm.cli import phase_words
from kubette.kubeadm.cli.command_line import Command
from kubette.kubeadm.phases.workflow import Phase

ROOT = """

    ┌──────────────────────────────────────────────────────────┐
    │ KUBEADM                                                  │
    │ Turns machines into the nodes of a Kubernetes cluster    │
    │                                                          │
    │ This is kubette's kubeadm. It has the commands and       │
    │ flags of the real one.                                   │
    └──────────────────────────────────────────────────────────┘

Example usage:

    Each machine needs a container runtime and a kubelet. kubeadm
    writes the certificates, kubeconfigs and static pods, and the
    kubelet then runs them.

    ┌──────────────────────────────────────────────────────────┐
    │ 1. Start the control plane. This prints a join command.  │
    ├──────────────────────────────────────────────────────────┤
    │ controlplane# kubeadm init                               │
    └──────────────────────────────────────────────────────────┘

    ┌──────────────────────────────────────────────────────────┐
    │ 2. Paste that command on every worker.                   │
    ├──────────────────────────────────────────────────────────┤
    │ node01# kubeadm join HOST:6443 --token ...               │
    └──────────────────────────────────────────────────────────┘

    If you lose it, run "kubeadm token create --print-join-command".
"""


@dataclass(slots=True)
class Node:
    """A command with its help and its subcommands. `runs` is false for a mere group."""

    path: tuple[str, ...]
    short: str
    long: str = ""
    arguments: str = ""
    runs: bool = False
    children: dict[str, "Node"] = field(default_factory=dict)

    def show(self, flags: FlagSet, inherited: FlagSet) -> str:
        """Return the command's help in cobra's default layout."""
        name = " ".join(self.path)
        lines = [(self.long or self.short).rstrip("\n"), "", "Usage:"]
        # Every group except the root counts as runnable, because it prints this help.
        if self.runs or (self.children and len(self.path) > 1):
            lines.append(f"  {name}{f' {self.arguments}' if self.arguments else ''} [flags]")
        if self.children:
            lines.append(f"  {name} [command]")
            listed = {
                **{key: node.short for key, node in self.children.items()},
                **({"help": HELP} if len(self.path) == 1 else {}),
            }
            width = max(11, *map(len, listed))
            lines += ["", "Available Commands:", *(f"  {key.ljust(width)} {listed[key]}" for key in sorted(listed))]
        lines += ["", "Flags:", *flags.lines(f"help for {self.path[-1]}")]
        if inherited.flags:
            lines += ["", "Global Flags:", *inherited.lines()]
        if self.children:
            lines += ["", f'Run "{name} [command] --help" to see what one of these commands does.']
        return "\n".join(lines)


HELP = "Explain a command and its flags"


def tree(groups: dict[str, str], commands: dict[str, Command]) -> Node:
    """Return the tree of all commands, in which each phase of a workflow is a subcommand."""
    root = Node(("kubeadm",), "", ROOT)
    for name, text in sorted({**groups, **{name: text for name, (_, _, text) in commands.items()}}.items()):
        words = name.split()
        above = root
        for word in words[:-1]:
            above = above.children[word]
        node = above.children[words[-1]] = Node(
            ("kubeadm", *words), text, arguments=_ARGUMENTS.get(name, ""), runs=name in commands
        )
        workflow = name.removesuffix(" phase")
        if workflow in phase_words.USES:
            phases = _phases(workflow)
            if name.endswith(" phase"):
                node.runs = False
                _add_phases(node, phases)
            else:
                node.long = (
                    f'{text}\n\n"{phase_words.USES[workflow]}" goes through these phases in order:\n```\n'
                    f"{_list(workflow, phases)}\n```\n"
                )
    return root


# The positional arguments of the commands.
_ARGUMENTS = {
    "completion": "SHELL",
    "join": "[api-server-endpoint]",
    "token create": "[token]",
    "token delete": "[token-value] ...",
    "upgrade apply": "[version]",
    "upgrade diff": "[version]",
    "upgrade plan": "[version]",
}


def _phases(workflow: str) -> Sequence[Phase[object]]:
    from kubette.kubeadm.phases import init, join, reset, upgrade

    workflows: dict[str, Sequence[Phase[Any]]] = {
        "init": init.PHASES,
        "join": join.PHASES,
        "reset": reset.PHASES,
        "upgrade apply": upgrade.APPLY,
        "upgrade node": upgrade.NODE,
    }
    return [phase for phase in workflows[workflow] if phase.short]


def _add_phases(node: Node, phases: Sequence[Phase[object]]) -> None:
    for phase in phases:
        below = node.children[phase.name] = Node((*node.path, phase.name), phase.short, runs=not phase.children)
        if phase.children:
            below.children["all"] = Node((*below.path, "all"), phase_words.everything(phase.name), runs=True)
        for child in phase.children:
            below.children[child] = Node((*below.path, child), phase_words.child(phase.name, child), runs=True)


def _list(workflow: str, phases: Sequence[Phase[object]]) -> str:
    rows = []
    for phase in phases:
        rows.append(("", phase.name, phase.short))
        # A subphase's whole row is indented, including its description.
        rows += [("  ", f"/{child}", phase_words.child(phase.name, child)) for child in phase.children]
    width = max(len(name) for _, name, _ in rows)
    return "\n".join(f"{indent}{name.ljust(width)}  {text}" for indent, name, text in rows)


def find(root: Node, words: Sequence[str]) -> tuple[Node, list[str]]:
    """Return the command that the words begin with, and the remaining words."""
    node = root
    rest = list(words)
    while rest and rest[0] in node.children:
        node = node.children[rest.pop(0)]
    return node, rest


def resembles(typed: str, name: str) -> bool:
    """Return whether cobra would suggest `name`: it begins with `typed`, or is at most two edits away."""
    if name.startswith(typed.lower()):
        return True
    costs = list(range(len(name) + 1))
    for i, letter in enumerate(typed.lower(), 1):
        diagonal = costs[0]
        costs[0] = i
        for j, other in enumerate(name, 1):
            cheapest = min(costs[j] + 1, costs[j - 1] + 1, diagonal + (letter != other))
            diagonal = costs[j]
            costs[j] = cheapest
    return costs[-1] <= 2


def candidates(
    root: Node, words: Sequence[str], begun: str, flags_of: Callable[[Node], FlagSet]
) -> list[tuple[str, str]]:
    """Return the completions of the word `begun`, each with its description."""
    node, rest = find(root, words)
    if begun.startswith("-"):
        flags = flags_of(node).flags.values()
        return sorted((f"--{flag.name}", flag.help) for flag in flags if f"--{flag.name}".startswith(begun))
    if rest:
        return []
    if node.path == ("kubeadm", "completion"):
        return [(shell, "") for shell in ("bash", "zsh") if shell.startswith(begun)]
    listed = {
        **{name: below.short for name, below in node.children.items()},
        **({"help": HELP} if node is root else {}),
    }
    return sorted((name, text) for name, text in listed.items() if name.startswith(begun))
