"""Pure: reads the common part of sudoers(5), and decides who may run what.

It knows users, groups, hosts, aliases, negation, wildcards, and the tags for passwords and for the environment. As in
sudo, a line that cannot be read is reported and skipped.
"""

import fnmatch
import re
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field, replace
from typing import NamedTuple

_ALIAS = re.compile(r"(?:User|Runas|Host|Cmnd|Cmd)_Alias\s+([A-Z][A-Z0-9_]*)\s*=\s*(.+)")
_RULE = re.compile(r"([^\s=]+)\s+([^\s=]+)\s*=\s*(.+)")
_COMMAND = re.compile(
    r"(?:\((?P<users>[^:)]*):?(?P<groups>[^)]*)\))?\s*(?P<tags>(?:(?:NO)?(?:PASSWD|SETENV)\s*:\s*)*)"
    r"(?P<command>!?\s*(?:[A-Z][A-Z0-9_]*|/(?:\\.|[^\\,:])*))\s*(?:,|$)"
)
_SETTING = re.compile(r'(!?\w+)(?:\s*([-+]?=)\s*("[^"]*"|[^,]*))?')
# Our sudo always behaves as these say.
_IN_FORCE = ("env_reset", "use_pty", "!requiretty", "!lecture", "!fqdn", "!visiblepw", "mail_badpass")


class Line(NamedTuple):
    place: str
    text: str


@dataclass(frozen=True, slots=True)
class Rule:
    """Allows or forbids one command."""

    users: Sequence[str]
    hosts: Sequence[str]
    command: str = ""
    as_users: Sequence[str] = ("root",)
    as_groups: Sequence[str] = ()
    needs_password: bool = True
    setenv: bool | None = None

    @property
    def allows_environment(self) -> bool:
        return self.command == "ALL" if self.setenv is None else self.setenv

    def __str__(self) -> str:
        groups = f" : {', '.join(self.as_groups)}" if self.as_groups else ""
        return f"({', '.join(self.as_users)}{groups}) {'' if self.needs_password else 'NOPASSWD: '}{self.command}"


@dataclass(slots=True)
class Policy:
    """The parsed sudoers rules. An account is passed as all its names, such as `ann`, `#1000` and `%sudo`."""

    rules: list[Rule] = field(default_factory=list)
    aliases: dict[str, list[str]] = field(default_factory=dict)
    secure_path: str = ""
    kept_variables: list[str] = field(default_factory=list)
    mistakes: list[str] = field(default_factory=list)

    def rules_of(self, account: Collection[str], host: str) -> list[Rule]:
        own = [rule for rule in self.rules if self._verdict(rule.users, account.__contains__)]
        return [rule for rule in own if self._verdict(rule.hosts, lambda item: fnmatch.fnmatch(host, item))]

    def allowing(self, rules: Sequence[Rule], target: Collection[str], group: str, argv: Sequence[str]) -> Rule | None:
        """Return the rule that allows a command, if any does. The last matching rule decides."""
        for rule in reversed(rules):
            has_group = not group or f"%{group}" in target or self._verdict(rule.as_groups, group.__eq__)
            if has_group and self._verdict(rule.as_users, target.__contains__):
                verdict = self._verdict([rule.command], lambda item: _is_command(item, argv))
                if verdict is not None:
                    return rule if verdict else None
        return None

    def _verdict(self, items: Sequence[str], matches: Callable[[str], bool], outer: Sequence[str] = ()) -> bool | None:
        """Return whether the last matching item is positive, or None if no item matches."""
        for item in reversed(items):
            name = item.lstrip("! ")
            if name in self.aliases and name not in outer:
                verdict = self._verdict(self.aliases[name], matches, [*outer, name])
            else:
                verdict = name == "ALL" or matches(name) or None
            if verdict is not None:
                return verdict != item.startswith("!")
        return None


def _is_command(pattern: str, argv: Sequence[str]) -> bool:
    path, _, arguments = " ".join(re.sub(r"\\([,:=])", r"\1", pattern).split()).partition(" ")
    path = _merged(path + "*" if path.endswith("/") else path)
    program = _merged(argv[0])
    if path.count("/") != program.count("/") or not fnmatch.fnmatchcase(program, path):
        return False
    if arguments == '""':
        return len(argv) == 1
    return not arguments or fnmatch.fnmatchcase(" ".join(argv[1:]), arguments)


def _merged(path: str) -> str:
    return "/usr" + path if path.startswith(("/bin/", "/sbin/")) else path


def parse(lines: Sequence[Line]) -> Policy:
    """Read lines whose includes and continuations are already resolved."""
    policy = Policy()
    for line in lines:
        text = re.sub(r"#(?!\d).*", "", line.text).strip()
        try:
            _add(policy, re.sub(r"(?<!\\)\s*,\s*", ",", text))
        except ValueError as error:
            policy.mistakes.append(f"{line.place}: {error}")
    return policy


def _add(policy: Policy, text: str) -> None:
    if defaults := re.fullmatch(r"Defaults([:@!>]\S+)?\s+(.+)", text):
        for name, operator, value in _SETTING.findall(defaults[2]):
            _set(policy, defaults[1] or "", name + operator, value.strip('"'))
    elif alias := _ALIAS.fullmatch(text):
        policy.aliases[alias[1]] = _items(alias[2])
    elif rule := _RULE.fullmatch(text):
        policy.rules += _rules(Rule(_items(rule[1]), _items(rule[2])), rule[3])
    elif text:
        raise ValueError("syntax error")


def _set(policy: Policy, scope: str, setting: str, value: str) -> None:
    if setting == "secure_path=" and not scope:
        policy.secure_path = value
    elif setting in ("env_keep=", "env_keep+=") and not scope:
        policy.kept_variables += value.split()
    elif setting not in _IN_FORCE:
        raise ValueError(f'kubette does not support "Defaults{scope} {setting}{value}"')


def _rules(rule: Rule, text: str) -> list[Rule]:
    """Parse the rules of one line. Each command inherits the target and the tags of the command before it."""
    rules = []
    while text:
        found = _COMMAND.match(text)
        if found is None:
            raise ValueError("syntax error")
        if found["users"] is not None:
            rule = replace(rule, as_users=_items(found["users"]), as_groups=_items(found["groups"]))
        for negation, tag in re.findall("(NO)?(PASSWD|SETENV)", found["tags"]):
            rule = replace(rule, needs_password=not negation) if tag == "PASSWD" else replace(rule, setenv=not negation)
        rules.append(replace(rule, command=found["command"].strip()))
        text = text[found.end() :]
    return rules


def _items(text: str) -> list[str]:
    return [item.strip() for item in re.split(r"(?<!\\),", text) if item.strip()]
