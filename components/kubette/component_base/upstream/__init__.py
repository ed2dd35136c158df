"""Pure: the flags and feature gates of upstream's programs, and what each of them does in ours."""
