"""Pure: the base class of the Python API's errors. It is in the lowest layer, because `ApiError` needs it too."""


class KubetteError(Exception):
    """The base class of all the errors that kubette defines for its Python API. Catch it to catch any of them.

    A mistake in the calling code, such as a missing argument or an unknown key, raises Python's own error.
    """
