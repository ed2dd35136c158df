"""Pure: the error with which init refuses a call on its control socket."""

ERROR = "org.freedesktop.systemd1."


class MethodError(Exception):
    """A call was refused. A `name` without a dot is one of systemd's own D-Bus errors."""

    def __init__(self, name: str, message: str) -> None:
        super().__init__(message)
        self.name = name if "." in name else ERROR + name
        self.message = message
