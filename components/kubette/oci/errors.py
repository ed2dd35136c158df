"""Pure: the errors for an unavailable image. The messages are containerd's, followed by the cause."""


class ImageError(Exception):
    """An image operation has failed. The message is for the user."""

    def within(self, doing: str) -> "ImageError":
        """Return an error of the same class, with `doing` in front of its message."""
        return type(self)(f"{doing}: {self}")


class NotFound(ImageError):
    """The registry does not have the image, or not for this platform."""


class Denied(ImageError):
    """The registry requires other credentials. Most also say that for a repository that does not exist."""


class Unreachable(ImageError):
    """No connection could be made."""


class Offline(Unreachable):
    """No registry was tried, because no traffic may leave the computer."""


class NoRoute(Unreachable):
    """No connection could be made, and the host has neither a route to the internet nor a proxy."""


class Silent(Unreachable):
    """The attempt to connect has timed out."""
