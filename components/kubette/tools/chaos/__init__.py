"""Fault injection.

`request` is the grammar of faults, and `api` offers them to Python. Both lead to the `daemon`, which injects each
fault from outside the components, proves that it hit, records it and heals it. The kinds of fault are in `*_faults`.
`plan` and `storm` schedule them.
"""
