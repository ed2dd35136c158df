"""The values of all Secrets that this process has seen in any run. Whatever it prints or stores must hide them."""

import functools

from kubette.tools.log_export.secret_values import Mask, SecretValues


@functools.cache
def values() -> SecretValues:
    return SecretValues()


def mask() -> Mask:
    return values().mask()
