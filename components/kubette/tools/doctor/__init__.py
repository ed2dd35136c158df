"""Examines a cluster, even a stopped one. `gather` collects facts, and `conditions/` judges them.

Rules cannot foresee every breakage. So the report begins with evidence that needs no rule: what fails when it is tried
(`probes/`), the errors and events of what fails (`errors.py`), and what has changed (`changes.py`). A rule gives no
advice that its evidence does not support, so files alone are no reason to overwrite them (`evidence.py`).

What is right comes from the cluster's own configuration (`settings.py`). Only `remedies.py` has commands that change
anything, and a test types each of them.
"""
