"""Tries what a user needs of a cluster, with reads and dry runs only. `conditions/failures.py` judges the results."""
