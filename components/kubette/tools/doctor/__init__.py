"""Finds what is wrong with a cluster, even a stopped one. `gather` collects facts, and `conditions/` judges them.

Rules cannot foresee every breakage. So the doctor first tries what a user needs, with reads and dry runs (`probes/`). A
failed attempt is a finding that quotes its error, unless a rule explains it. A suspicion that comes only from files may
not lead to advice that overwrites them (`evidence.py`).

What is right comes from the cluster's own configuration (`settings.py`). Only `remedies.py` has commands that change
anything, and a test types each of them.
"""
