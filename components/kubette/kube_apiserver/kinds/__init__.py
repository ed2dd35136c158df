"""Pure: one file for each built-in kind, `<group>/<kind>.py`: its defaults, preparation, validation, warnings, field
selectors and columns.
"""
