"""Pure: reads a component's command line from its unit, as init builds it."""

import contextlib
from collections.abc import Callable, Mapping

from kubette.component_base.node import unit_file
from kubette.program_options.definitions.definition import Definition
from kubette.program_options.definitions.static_pods import without_comments


def read(texts: Mapping[str, str], text_of: Callable[[str], str]) -> Definition:
    """Read a unit and its drop-ins, in the order of `texts`. `text_of` returns the environment files that they name."""
    unit = unit_file.UnitFile()
    for path, text in texts.items():
        # A unit that has lost its header is broken and not gone, but a drop-in without one has no effect.
        unit.extend(unit_file.parse(f"[Service]\n{text}" if path.endswith(".service") else text))
    environment: dict[str, str] = {}
    for line in unit.values("Service", "Environment"):
        with contextlib.suppress(unit_file.UnitFileError):
            environment.update(word.partition("=")[::2] for word in unit_file.split_words(line))
    variables = [text_of(path.removeprefix("-")) for path in unit.values("Service", "EnvironmentFile")]
    for text in variables:
        environment |= unit_file.parse_environment_file(text)
    line = unit.value("Service", "ExecStart")
    try:
        words = [word for each in unit_file.parse_exec(line)[-1:] for word in each.argv]
    except unit_file.UnitFileError:  # A broken cluster must not look like a changed one.
        words = line.split()
    if not words and not any(path.endswith(".service") for path in texts):
        return Definition()  # The drop-ins have outlived their unit.
    whole = without_comments("\n".join([*texts.values(), *variables])).strip()
    return Definition(unit_file.expand_environment(words, environment), environment, list(filter(None, texts)), whole)
