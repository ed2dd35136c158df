"""The Python reference is generated from the docstrings of the public names. `--rewrite` writes it again."""

import ast
import dataclasses
import inspect
import re
from collections.abc import Iterator
from pathlib import Path

import kubette

PAGE = Path(__file__).parents[3] / "docs/python-reference.md"
HEAD = """\
# Python reference

This page is generated from the docstrings. [The Python API](python.md) has examples.
Your editor and `help()` show the types of the parameters."""


def prose(owner: ast.ClassDef | ast.FunctionDef) -> str:
    """Return a docstring with one line for each paragraph, so that the page does not depend on the line breaks."""
    text = ast.get_docstring(owner)
    assert text, f"{owner.name} is public and has no docstring"
    return "\n\n".join(" ".join(paragraph.split()) for paragraph in text.split("\n\n"))


def signature(method: ast.FunctionDef) -> str:
    """Return a signature as Python's own manual writes it, with defaults but without the parameters' types."""
    returns = ast.unparse(method.returns).strip("'").replace("builtins.", "")
    if any("property" in ast.unparse(decorator) for decorator in method.decorator_list):
        return f"{method.name}: {returns}"
    for node in ast.walk(method.args):
        if isinstance(node, ast.arg):
            node.annotation = None
    parameters = re.sub(r"^(self|cls)\b(, /)?(, )?", "", ast.unparse(method.args)).replace("*self", "*")
    call = f"{method.name}({parameters})"
    return call if returns == "None" else f"{call} -> {returns}"


def members(source: ast.ClassDef) -> Iterator[str]:
    overloads = []
    for method in source.body:
        if not isinstance(method, ast.FunctionDef) or (method.name.startswith("_") and method.name != "__call__"):
            continue
        if "overload" in map(ast.unparse, method.decorator_list):
            overloads.append(signature(method))
            continue
        signatures = [f"**`{source.name}.{text}`**<br>" for text in overloads or [signature(method)]]
        overloads = []
        yield "\n".join([*signatures, prose(method)])


def settings(public: type) -> str:
    lines = []
    for is_fixed, title in ((True, "These fields are fixed:"), (False, "These fields can change at a start:")):
        lines += ["", title, ""]
        for field in dataclasses.fields(public):
            if field.metadata["is_fixed"] == is_fixed:
                lines.append(f"- `{field.name}={field.metadata['default']!r}`: {field.metadata['description']}")
    return "\n".join(lines).lstrip()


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
