"""Checks that a cluster keeps its guarantees. `recorder` makes a history, and `verdict` judges it without any I/O."""
