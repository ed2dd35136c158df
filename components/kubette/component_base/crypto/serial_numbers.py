"""Lets a program read certificates whose serial number is zero, without a warning.

RFC 5280 forbids that number, but Go accepts it, and the CA of MetalLB's webhook has it.
"""

import warnings


def tolerate_zero() -> None:
    warnings.filterwarnings("ignore", message="Parsed a serial number which wasn't positive")
