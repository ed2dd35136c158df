"""The Python reference is generated from the docstrings of the public names. `--rewrite` writes it again."""

import ast
import dataclasses
import inspect
import operator
from collections.abc import Iterator
from pathlib import Path

import kubette
from kubette.cli import up

PAGE = Path(__file__).parents[3] / "docs/python-reference.md"
SIGNATURE_WIDTH_MAX = 80
HEAD = """\
# The Python API

`import kubette` creates and controls clusters from a script or a notebook. In pytest, use [the fixtures](operators.md),
which boot a cluster sooner. This example needs an `app.yaml` with a Deployment named `web`:

```python
import kubette

with kubette.Cluster.create(control_planes=3, workers=2) as cluster:
    cluster.apply("app.yaml")
    cluster.machines["node01"].run("systemctl", "restart", "kubelet")
    with cluster.chaos.kill("etcd", leader=True):
        with cluster.watch("deployments", "web", namespace="default") as events:
            events.until(lambda event: event.status.get("readyReplicas") == 1, timeout=120)
    print(cluster.kubectl("get", "pods"))
```

The `with` block destroys the cluster at its end. Without the block, or if your program is killed, the cluster keeps
running. A cluster whose creation was interrupted is removed. Pass `api_port=0` to put the API on any free port.

kubette never forks your process and sets no signal handlers in it. It starts helper processes with `sys.executable`, so
kubette must be installed for that interpreter or be on `PYTHONPATH`.

The rest of this page is generated from the docstrings. The signatures use these types:

- `StrPath` is a string or a path.
- `Word` is one argument of a command. It is a string, a path or an integer.
- `Amount` is a number, or a string with a unit.
- `Object` is an API object as a dict.
- `Unpack[Settings]` stands for the fields of [`ClusterConfig`](#kubetteclusterconfig), given as keywords."""


def prose(owner: ast.ClassDef | ast.FunctionDef) -> str:
    """Return a docstring with one line for each paragraph, so that the page does not depend on the line breaks."""
    text = ast.get_docstring(owner)
    assert text, f"{owner.name} is public and has no docstring"
    return "\n\n".join(" ".join(paragraph.split()) for paragraph in text.split("\n\n"))


def type_text(annotation: ast.expr) -> str:
    return ast.unparse(annotation).strip("'").replace("builtins.", "")


def parameter(node: ast.arg, default: ast.expr | None = None) -> str:
    text = f"{node.arg}: {type_text(node.annotation)}"
    return f"{text} = {ast.unparse(default)}" if default else text


def parameters(arguments: ast.arguments) -> Iterator[str]:
    positional = arguments.posonlyargs + arguments.args
    defaults = [None] * (len(positional) - len(arguments.defaults)) + arguments.defaults
    for node, default in zip(positional, defaults, strict=True):
        if node.arg in ("self", "cls"):
            continue
        yield parameter(node, default)
        if node in arguments.posonlyargs[-1:]:
            yield "/"
    if arguments.vararg and arguments.vararg.arg != "self":
        yield f"*{parameter(arguments.vararg)}"
    elif arguments.kwonlyargs:
        yield "*"
    for node, default in zip(arguments.kwonlyargs, arguments.kw_defaults, strict=True):
        yield parameter(node, default)
    if arguments.kwarg:
        yield f"**{parameter(arguments.kwarg)}"


def signature(method: ast.FunctionDef) -> str:
    """Return the whole signature. A long one gets a line for each parameter, because a code block does not wrap."""
    returns = type_text(method.returns)
    decorators = [ast.unparse(decorator) for decorator in method.decorator_list]
    lines = [f"@{decorator}" for decorator in decorators if decorator in ("classmethod", "staticmethod")]
    one_line = f"{method.name}({', '.join(parameters(method.args))}) -> {returns}"
    if len(one_line) <= SIGNATURE_WIDTH_MAX:
        lines.append(one_line)
    else:
        lines.append(f"{method.name}(")
        lines += [f"    {text}," for text in parameters(method.args)]
        lines.append(f") -> {returns}")
    return "\n".join(lines)


def resolve_defaults(arguments: ast.arguments, public: type) -> None:
    """Replace the names of constants, which a reader cannot look up, with their values."""
    module = inspect.getmodule(public)
    for defaults in (arguments.defaults, arguments.kw_defaults):
        for index, default in enumerate(defaults):
            if isinstance(default, ast.Name | ast.Attribute):
                defaults[index] = ast.Constant(operator.attrgetter(ast.unparse(default))(module))


def public_functions(source: ast.ClassDef) -> list[ast.FunctionDef]:
    functions = [node for node in source.body if isinstance(node, ast.FunctionDef)]
    return [node for node in functions if not node.name.startswith("_") or node.name == "__call__"]


def is_property(method: ast.FunctionDef) -> bool:
    return any("property" in ast.unparse(decorator) for decorator in method.decorator_list)


def attributes(sources: list[ast.ClassDef]) -> Iterator[str]:
    for source in sources:
        for method in filter(is_property, public_functions(source)):
            yield f"- `{method.name}: {type_text(method.returns)}`: {' '.join(prose(method).split())}"


def methods(source: ast.ClassDef, public: type) -> Iterator[str]:
    overloads = []
    for method in public_functions(source):
        if is_property(method):
            continue
        resolve_defaults(method.args, public)
        if "overload" in map(ast.unparse, method.decorator_list):
            overloads.append(signature(method))
            continue
        signatures = overloads or [signature(method)]
        overloads = []
        yield "\n".join([f"### `{source.name}.{method.name}`", "```python", *signatures, "```"])
        yield prose(method)


def settings(public: type) -> str:
    """Return the fields of a configuration. Those that the page of commands explains are only named."""
    explained = "\n".join(up.flags().lines())
    lines = []
    for is_fixed, title in (
        (True, "These fields are fixed at creation:"),
        (False, "These fields can change at a start:"),
    ):
        lines += ["", title, ""]
        like_flags = []
        for field in dataclasses.fields(public):
            if field.metadata["is_fixed"] != is_fixed:
                continue
            shown = f"`{field.name}={field.metadata['default']!r}`"
            if field.metadata["description"] in explained:
                like_flags.append(shown)
            else:
                lines.append(f"- {shown}: {field.metadata['description']}")
        if like_flags:
            lines.append(f"- {', '.join(like_flags)}: See [the flags of `kubette up`](commands.md#kubette-up).")
    return "\n".join(lines).lstrip()


def section(public: type) -> Iterator[str]:
    (source,) = ast.parse(inspect.getsource(public)).body
    if inspect.isfunction(public):
        yield f"## kubette.{public.__name__}\n```python\n{signature(source)}\n```"
        yield prose(source)
        return
    yield f"## kubette.{public.__name__}\n{prose(source)}"
    if public in (kubette.ClusterConfig, kubette.MachineConfig):
        yield settings(public)
    if issubclass(public, Exception):
        return
    sources = {public: source}
    if public is kubette.Cluster:
        for base in public.__mro__[1:-1]:
            (sources[base],) = ast.parse(inspect.getsource(base)).body
            sources[base].name = source.name
    if listed := "\n".join(attributes(list(sources.values()))):
        yield listed
    for owner, owner_source in sources.items():
        yield from methods(owner_source, owner)


def test_the_reference_has_every_public_name(request):
    assert sorted(kubette._EXPORTS) == sorted(kubette.__all__)
    parts = [HEAD]
    for public in (getattr(kubette, name) for name in kubette._EXPORTS):
        parts += section(public)
    text = "\n\n".join(parts) + "\n"
    if request.config.getoption("--rewrite"):
        PAGE.write_text(text)
    assert PAGE.read_text() == text, "run scripts/test tests/unit/library/test_reference.py --rewrite"
