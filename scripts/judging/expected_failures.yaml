# The tests of upstream's end-to-end suite that kubette is known to fail, grouped by reason.
# scripts/conformance reports a listed test that passes, so remove a test here when you fix it.
