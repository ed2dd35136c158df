"""Reads `names.txt`, and looks up the former names inside modules and classes. Every process imports this module."""

TYPE_CHECKING = False  # Importing `typing` would slow every start.
if TYPE_CHECKING:
    from typing import Any


def _read() -> dict[str, str]:
    directory = __file__.rpartition("/")[0]
    with open(f"{directory}/names.txt", encoding="utf-8") as file:
        rows = [line.split() for line in file if line[0] not in "#\n"]
    return {row[0]: row[1] for row in rows}


def _by_module(rows: dict[str, str]) -> dict[str, dict[str, str]]:
    names: dict[str, dict[str, str]] = {}
    for old, new in rows.items():
        module, _, name = old.partition(":")
        if name:
            names.setdefault(module, {})[name] = new
    return names


ROWS = _read()
NAMES = _by_module(ROWS)  # These are the former names of each module that still exists.


class FormerNames:
    """The `__getattr__` of a module. It imports a name from its new place when the name is asked for."""

    def __init__(self, module: str) -> None:
        self._module = module

    def __call__(self, name: str) -> object:
        if name not in NAMES.get(self._module, {}):
            raise AttributeError(f"module {self._module!r} has no attribute {name!r}")
        return _resolve(NAMES[self._module][name])


class FormerMember:
    """A former attribute of a class. It stands for another attribute, or for a function or property of the object."""

    def __init__(self, class_prefix: str, new: str) -> None:
        self._new = new
        self._attribute = new.removeprefix(class_prefix) if new.startswith(class_prefix) else None

    def __get__(self, instance: object, owner: type) -> object:
        import functools
        import operator

        if instance is None:
            return getattr(owner, self._attribute, self) if self._attribute else _resolve(self._new)
        if self._attribute:
            return operator.attrgetter(self._attribute)(instance)
        retired = _resolve(self._new)
        if isinstance(retired, property):
            return retired.__get__(instance)
        return functools.partial(retired, instance)


def adapt(owner: object, name: str, adapter_name: str) -> None:
    """Send each call of a module's function or a class's method through an adapter, as `arguments.py` explains."""
    present = getattr(owner, name)
    adapter = _resolve(adapter_name)

    def adapted(*args: object, **kwargs: object) -> object:
        __tracebackhide__ = True
        return adapter(present, *args, **kwargs)

    for attribute in ("__module__", "__name__", "__qualname__", "__doc__"):
        setattr(adapted, attribute, getattr(present, attribute))
    vars(adapted)["__signature__"] = _open_signature(present)
    setattr(owner, name, adapted)


def _open_signature(present: "Any") -> object:
    """Return what `help` shows: the present parameters, and `**former` as a sign that others are accepted too."""
    import inspect

    signature = inspect.signature(present)
    parameters = list(signature.parameters.values())
    if not any(each.kind is each.VAR_KEYWORD for each in parameters):
        parameters.append(inspect.Parameter("former", inspect.Parameter.VAR_KEYWORD))
    return signature.replace(parameters=parameters)


def _resolve(name: str) -> "Any":
    import pkgutil

    return pkgutil.resolve_name(name)
