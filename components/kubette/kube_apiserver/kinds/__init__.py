"""Pure: each built-in kind has a file `<group>/<kind>.py` with its defaults, preparation, validation, warnings, field
selectors and columns.

The file is found by the kind's name: `CSIDriver` of `storage.k8s.io` is the class `CSIDriverStrategy` in
`storage/csi_driver.py`. It overrides members of `Strategy`. Common rules are declared with
`api/validation/rules.py`, and the others are written with `walk.py` beside it. Rules that follow the cluster's release
come from upstream's source.
"""
