"""`kubette rehearse`: says whether a drain, an outage, an upgrade or a restore of another cluster would work.

Each job reads the inputs of `kubette up --from` with the importer, and yields findings, which decide the verdict.
"""
