"""Finds what is wrong with a cluster, even a stopped one. `gather` collects facts, and `conditions/` judges them."""
