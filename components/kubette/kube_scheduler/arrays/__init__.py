"""Pure: the plugins' answers for all nodes at once, by numpy. Only a scheduler that has many nodes imports this.

`plugins/` is the definition, one node at a time; a test holds the two to the same words and scores on random clusters.
"""
