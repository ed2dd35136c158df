"""Masks the descriptions in etcdctl's help. They are our own, while names, defaults and layout are upstream's."""

import re

_HEADING = re.compile(r"[A-Z ]+:")
_TABLES = ("COMMANDS:", "OPTIONS:", "GLOBAL OPTIONS:")
# The v3 client sets its columns with tabs. The v2 client uses spaces, and puts a default after the description.
_V3_ROW = re.compile(r"^(\t?[^\t]+\t+).+")
_V2_ROW = re.compile(r"^(   \S.*?  +).+?( \(default: .*\))?$")


def without_descriptions(output: str) -> str:
    """Return the output with a placeholder for each description. Output that is no help stays as it is."""
    if re.search(r"^:\d\n\Z", output, re.MULTILINE):  # The candidates of `__complete` end with a directive.
        return re.sub(r"\t.+", "\tTEXT", output)
    kept = []
    section = ""
    for line in output.split("\n"):
        if line[:1].strip():
            section = line if _HEADING.fullmatch(line) else ""
            kept.append(line)
        elif section != "DESCRIPTION:":
            kept.append(_masked(line, section))
    return "\n".join(kept)


def _masked(line: str, section: str) -> str:
    if section == "NAME:":
        return re.sub(r" - .+", " - TEXT", line)
    if section == "USAGE:":
        return re.sub(r"\(.+\)", "(TEXT)", line)
    if section not in _TABLES:
        return line
    if "\t" in line:
        return _V3_ROW.sub(r"\1TEXT", line)
    return _V2_ROW.sub(r"\1TEXT\2", line)
