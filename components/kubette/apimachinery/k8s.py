"""Pure: the types of the built-in kinds and of their parts, such as `k8s.Pod` and `k8s.Container`.

Only the type checker reads their fields, from the generated `k8s.pyi`. When the code runs, every type is `dict`, so
they cost no import time. Three types are ours: `KubeObject` is any object with metadata, `List[T]` is the response to a
list request, and `AnyCondition` has the fields of every kind's conditions.
"""


def __getattr__(name: str) -> type:
    if not name[:1].isupper():
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    globals()[name] = dict  # The next use finds the name without this call.
    return dict
