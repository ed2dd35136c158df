"""Pure: what a copy of another cluster (`kubette up --from`) knows about its original.

A copy has the original's objects, but none of its programs. No container starts, and no webhook or operator is called.
So the importer studies what those programs have done to the existing pods, and writes that into a `record.Original`.
The API server and the hollow nodes read this record, and treat a new pod as its *siblings* were treated, which are the
pods of the same owner. The record never changes. So it outlives the last sibling, and a rollback need not restore it.
"""
