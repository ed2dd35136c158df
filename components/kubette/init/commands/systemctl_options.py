"""Pure: systemctl's command line."""

from collections.abc import Sequence

_SUFFIXES = (
    ".service",
    ".target",
    ".scope",
    ".slice",
    ".socket",
    ".timer",
    ".mount",
    ".path",
    ".device",
    ".swap",
    ".automount",
)
# Options: name → (takes a value, attribute).
_OPTIONS = {
    "--now": (False, "now"),
    "--all": (False, "all"),
    "-a": (False, "all"),
    "--failed": (False, "failed"),
    "--quiet": (False, "quiet"),
    "-q": (False, "quiet"),
    "--no-pager": (False, "no_pager"),
    "--no-legend": (False, "no_legend"),
    "--plain": (False, "plain"),
    "--no-block": (False, "no_block"),
    "--force": (False, "force"),
    "-f": (False, "force"),
    "--full": (False, "full"),
    "-l": (False, "full"),
    "--value": (False, "value"),
    "--system": (False, "system"),
    "--user": (False, "user"),
    "--global": (False, "user"),
    "--wait": (False, "wait"),
    "--no-ask-password": (False, "no_ask_password"),  # We never ask for a password.
    "--no-wall": (False, "no_wall"),  # nobody is logged in
    "--reverse": (False, "reverse"),
    "--legend": (True, "legend"),
    "-P": (True, "only"),
    "--output": (True, "output"),
    "-o": (True, "output"),
    "--runtime": (False, "runtime"),
    "--drop-in": (True, "drop_in"),
    "--root": (True, "root"),
    "--preset-mode": (True, "preset_mode"),
    "--what": (True, "what"),
    "--type": (True, "type"),
    "-t": (True, "type"),
    "--state": (True, "state"),
    "--property": (True, "property"),
    "-p": (True, "property"),
    "--signal": (True, "signal"),
    "-s": (True, "signal"),
    "--kill-whom": (True, "whom"),
    "--kill-who": (True, "whom"),
    "--lines": (True, "lines"),
    "-n": (True, "lines"),
}


class UsageError(Exception):
    """The command line is invalid. The command prints this error's text."""


class Options:
    """The command line."""

    def __init__(self, argv: Sequence[str]) -> None:
        self.words: list[str] = []
        self.values: dict[str, list[str]] = {}
        rest = list(argv)
        while rest:
            word = rest.pop(0)
            if word == "--":
                self.words.extend(rest)
                return
            if not word.startswith("-") or word == "-":
                self.words.append(word)
                continue
            name, equals, value = word.partition("=") if word.startswith("--") else (word[:2], word[2:3], word[2:])
            if name not in _OPTIONS:
                if word.startswith("--"):
                    raise UsageError(f"systemctl: unrecognized option {name!r}")
                raise UsageError(f"systemctl: invalid option -- {name[1:]!r}")
            takes_value, attribute = _OPTIONS[name]
            if takes_value and not equals:
                if not rest:
                    raise UsageError(f"systemctl: option '{name}' requires an argument")
                value = rest.pop(0)
            elif not takes_value and equals:
                if word.startswith("--"):
                    raise UsageError(f"systemctl: option '{name}' doesn't allow an argument")
                rest.insert(0, "-" + word[2:])
            if attribute == "only":  # -P NAME
                self.values["value"] = [""]
                attribute = "property"
            elif attribute == "legend":
                if value in ("yes", "true", "1", "on"):
                    continue
                attribute = "no_legend"
            self.values.setdefault(attribute, []).append(value)

    def has(self, name: str) -> bool:
        return name in self.values

    def list(self, name: str) -> list[str]:
        """Return the values of an option that takes a comma-separated list."""
        return [part for value in self.values.get(name, []) for part in value.split(",") if part]

    def last(self, name: str, default: str = "") -> str:
        return self.values.get(name, [default])[-1]


def escaped(name: str) -> str:
    """Escape the bytes that a unit's name or a pattern cannot have, as systemd-escape does."""
    letters = map(chr, name.replace("/", "-").encode(errors="surrogateescape"))
    return "".join(letter if _is_plain(letter) else f"\\x{ord(letter):02x}" for letter in letters)


def _is_plain(letter: str) -> bool:
    return (letter.isascii() and letter.isalnum()) or letter in ":_.\\@-*?[]!"


def mangle(name: str) -> str:
    """Complete a unit's name, so that `kubelet` means kubelet.service."""
    name = escaped(name)
    return name if name.endswith(_SUFFIXES) or any(mark in name for mark in "*?[") else name + ".service"


def need(names: Sequence[str]) -> list[str]:
    if not names:
        raise UsageError("Too few arguments.")
    return [mangle(name) for name in names]
