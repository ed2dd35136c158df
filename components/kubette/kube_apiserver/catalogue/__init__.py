"""Holds a definition for each served resource, in an immutable snapshot with the documents derived from it. A change
swaps in a new snapshot.
"""
