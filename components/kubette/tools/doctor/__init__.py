"""Examines a cluster, even a stopped one. `gather` collects facts, and `conditions/` judges them.

Rules cannot foresee every breakage. So the report begins with evidence that needs no rule: what fails when it is tried
(`probes/`), the errors and events of what fails (`errors.py`), and what has changed (`changes.py`). And two limits hold
for every rule. It says nothing about a part whose prerequisite is broken or has never run (`parts.py`). It can advise
moving, replacing or restoring something only with a proof that this very thing is wrong (`evidence.py`).

What is right comes from the cluster's own configuration (`settings.py`). Only `remedies.py` has commands that change
anything, and a test types each of them.
"""
