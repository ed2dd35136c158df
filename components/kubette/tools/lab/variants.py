"""Pure: turns the document of an exercise with the key `vary` into a plain one, by a seed.

    vary:
      app: [web, shop]
      cause:
      - {image: ngnix, clue: misspelt}
      - {image: NGINX, clue: in capitals}
    setup: kubectl create deployment ((app)) --image=((cause.image))

`app` and `cause` are variables, and each has a list of choices. Seed 0 takes the first choices, seed 1 the second ones,
and so on, which lets an author try them all. Higher seeds draw at random. Only seed 0 takes the first choice of the
first variable, so the answer from the course fits no other seed.

The choices are filled in after the YAML has been read, so they need no quoting for the place where they end up.
"""

import random
import re
from collections.abc import Mapping
from typing import Any

KEY = "vary"
# With a dollar in front, it is bash's arithmetic.
_PLACEHOLDER = re.compile(r"(?<!\$)\(\(([A-Za-z][\w.]*)\)\)")
_NAME = re.compile(r"[A-Za-z]\w*")


def check(name: str, variables: object) -> None:
    """Raise ValueError unless this is a valid value of the key `vary`."""
    if not isinstance(variables, dict) or not variables:
        raise ValueError(f"{name}: {KEY} must be a mapping from names to lists of choices")
    for variable, choices in variables.items():
        if not isinstance(variable, str) or not _NAME.fullmatch(variable):
            raise ValueError(f"{name}: {KEY}: {variable} is not a name of letters, digits and underscores")
        if not isinstance(choices, list) or len(choices) < 2:
            raise ValueError(f"{name}: {KEY}: {variable} must be a list of at least two choices")
        for choice in choices:
            values = _values(variable, choice)
            if values.keys() != _values(variable, choices[0]).keys():
                raise ValueError(f"{name}: {KEY}: all choices of {variable} must have the same keys")
            for placeholder, value in values.items():
                # YAML would turn 1.30 into 1.3, and yes into true.
                if type(value) not in (str, int):
                    raise ValueError(f"{name}: {KEY}: {placeholder} must be a text or a whole number; put it in quotes")


def covering_seeds(document: Mapping[str, Any]) -> range:
    """Return the seeds that together use every choice."""
    return range(max(map(len, document.get(KEY, {}).values()), default=1))


def resolve(name: str, document: Mapping[str, Any], seed: int) -> dict[str, Any]:
    """Return the variant of this seed. Raises ValueError for a placeholder that no variable defines."""
    plain = {key: value for key, value in document.items() if key != KEY}
    if KEY not in document:
        return plain
    generator = random.Random(f"{name} {seed}")
    values: dict[str, object] = {}
    for position, (variable, choices) in enumerate(document[KEY].items()):
        if seed < len(choices):
            choice = choices[seed]
        else:
            choice = generator.choice(choices if position else choices[1:])
        values.update(_values(variable, choice))
    values = _filled(name, values, values)  # A choice may have placeholders too.
    return dict(_filled(name, plain, values))


def _values(variable: str, choice: object) -> dict[str, object]:
    if isinstance(choice, dict):
        return {f"{variable}.{key}": value for key, value in choice.items()}
    return {variable: choice}


def _filled(name: str, part: Any, values: Mapping[str, object]) -> Any:
    if isinstance(part, str):
        return _PLACEHOLDER.sub(lambda match: _value(name, match[1], values), part) if "((" in part else part
    if isinstance(part, list):
        return [_filled(name, each, values) for each in part]
    if isinstance(part, dict):
        return {_filled(name, key, values): _filled(name, value, values) for key, value in part.items()}
    return part


def _value(name: str, placeholder: str, values: Mapping[str, object]) -> str:
    if placeholder not in values:
        raise ValueError(f"{name}: (({placeholder})) is not defined; {KEY} has {', '.join(values)}")
    return str(values[placeholder])
