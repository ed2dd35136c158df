"""The tests of every case: interruptions, restarts, broken streams and random changes."""
