"""kubette: a small Kubernetes that behaves like a big one."""

import sys

__version__ = "0.1.0"


class _MovedModules:
    """Finds our modules under their former names. Python asks it last, so only a failing import pays for it."""

    @staticmethod
    def find_spec(name: str, path: object = None, target: object = None) -> object:
        if not name.startswith("kubette."):
            return None
        from kubette.stdx import moved

        return moved.find_spec(name)


sys.meta_path.append(_MovedModules)  # type: ignore[arg-type]
