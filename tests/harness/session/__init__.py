"""What decides which tests run, where and beside which judges."""
