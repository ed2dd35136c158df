"""The flags and configuration fields of the cluster's programs with their checks, apart from the programs themselves.

They are in a layer of their own, so that `kubette up` can refuse a wrong setting before any machine boots. It asks
`refusals.py`, which calls the same checks as the programs do.
"""
