"""The Python reference is generated from the docstrings of the public names. `--rewrite` writes it again."""

import ast
import dataclasses
import inspect
import re
from collections.abc import Iterator
from pathlib import Path

import kubette

PAGE = Path(__file__).parents[3] / "docs/python-reference.md"
HEAD = "# Python reference\n\nThis page is generated from the docstrings. [The Python API](python.md) has examples."


def prose(owner: ast.ClassDef | ast.FunctionDef) -> str:
    """Return a docstring with one line for each paragraph, so that the page does not depend on the line breaks."""
    text = ast.get_docstring(owner)
    assert text, f"{owner.name} is public and has no docstring"
    return "\n\n".join(" ".join(paragraph.split()) for paragraph in text.split("\n\n"))


def signature(method: ast.FunctionDef) -> str:
    parameters = re.sub(r"^(self|cls)\b(, /)?(, )?", "", ast.unparse(method.args)).replace("*self: Cluster", "*")
    returns = ast.unparse(method.returns).strip("'")
    if any("property" in ast.unparse(decorator) for decorator in method.decorator_list):
        text = f"{method.name}: {returns}"
    else:
        text = f"{method.name}({parameters}) -> {returns}"
    return text.replace("builtins.", "").replace("=", " = ")


def members(source: ast.ClassDef) -> Iterator[str]:
    overloads = []
    for method in source.body:
        if not isinstance(method, ast.FunctionDef) or (method.name.startswith("_") and method.name != "__call__"):
            continue
        if "overload" in map(ast.unparse, method.decorator_list):
            overloads.append(signature(method))
            continue
        signatures = "\n".join(overloads or [signature(method)])
        overloads = []
        yield f"### `{source.name}.{method.name}`\n```text\n{signatures}\n```\n{prose(method)}"


def settings(public: type) -> str:
    rows = ["| field | default | can change at a start | |", "|---|---|---|---|"]
    for field in dataclasses.fields(public):
        can_change = "no" if field.metadata["is_fixed"] else "yes"
        rows.append(
            f"| `{field.name}` | `{field.metadata['default']!r}` | {can_change} | {field.metadata['description']} |"
        )
    return "\n".join(rows)


def section(public: type) -> Iterator[str]:
    (source,) = ast.parse(inspect.getsource(public)).body
    yield f"## kubette.{public.__name__}\n{prose(source)}"
    if public in (kubette.ClusterConfig, kubette.MachineConfig):
        yield settings(public)
    if not issubclass(public, Exception):
        yield from members(source)


def test_the_reference_has_every_public_name(request):
    assert sorted(kubette._EXPORTS) == sorted(kubette.__all__)
    parts = [HEAD]
    for public in (getattr(kubette, name) for name in kubette._EXPORTS):
        parts += section(public)
    text = "\n\n".join(parts) + "\n"
    if request.config.getoption("--rewrite"):
        PAGE.write_text(text)
    assert PAGE.read_text() == text, "scripts/test tests/unit/library/test_reference.py --rewrite"
