"""What is served: a definition for each resource, an immutable snapshot of all, the documents derived from it, and the
swap to the next one.
"""
