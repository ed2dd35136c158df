"""Deletes the pods whose devices have a NoExecute taint that they do not tolerate."""
