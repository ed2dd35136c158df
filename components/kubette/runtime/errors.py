"""Pure: the error of a failed CRI call, with a gRPC code and containerd's message."""


class CriError(Exception):
    """A CRI call has failed.

    `code` is the name of a gRPC status code (`NOT_FOUND`); the text is what the kubelet puts into its event.
    """

    def __init__(self, code: str, message: str) -> None:
        super().__init__(message)
        self.code = code
        self.message = message
