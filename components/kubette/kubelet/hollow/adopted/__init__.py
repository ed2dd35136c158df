"""The hollow nodes of a copy (`api/copies/`), which take over the original's Nodes and pods as they are.

Unlike other hollow nodes, these register nothing and heal nothing. A Node keeps its status, and a pod keeps its own
until something happens to it. The process also stands in for what else must answer during a drain: operators that make
pods, and the attachers and provisioners of volumes. Each such guess is recorded as a caveat.
"""
