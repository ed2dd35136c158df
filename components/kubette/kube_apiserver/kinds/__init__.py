"""Pure: each built-in kind has a file `<group>/<kind>.py` with its defaults, preparation, validation, warnings, field
selectors and columns.
"""
