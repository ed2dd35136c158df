"""Pure: runs the plugins on all nodes at once, with numpy. Only a scheduler that has many nodes imports this.

`plugins/` is the definition, one node at a time; a test checks that both give the same messages and scores on random
clusters.
"""
