#!/bin/sh
# The program is catatonit. With -P, it starts nothing and only reaps orphans.
exec /usr/bin/pause -P
