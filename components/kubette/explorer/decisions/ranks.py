"""Pure: the table that orders the trials. A lower rank comes sooner.

The rows follow how operators go wrong. They delete by name what an old state tells them to, they act on a change and
not on a state, and they take one object as proof of the next. The numbers were tuned on the published bugs of
Percona's XtraDB Cluster operator.
"""

# A crash after a write is ranked by what the operator had yet to do in that step.
BETWEEN_LIKE_CREATIONS = 1  # One check often guards several objects of a kind.
AFTER_CREATION = 2  # The new object may be taken as proof of the work that follows.
BETWEEN_OBJECTS = 3  # An update may record as done what the next write was to do.
WITHIN_OBJECT = 4  # Two writes to one object are usually derived from the same state again.
AFTER_LAST_WRITE = 5  # Nothing is left undone.
# These are added to it.
IF_CREATED_AGAIN = 2  # A later step makes the object anew, which would hide the damage.
IF_REVISITED = 1  # The operator asks for the next object again anyway, and would notice that it is missing.

# Each other fault on a write adds its row to the rank of that crash.
LOST_RESPONSE_OF_GENERATED_NAME = 1  # The retry makes a duplicate.
CONFLICT = 2  # It is the commonest error, and is often ignored.
TAKEOVER = 2  # The old leader goes on with a decision that is out of date.
LOST_RESPONSE = 3  # The retry meets "already exists".
SERVER_ERROR = 3  # The reconciliation ends early, as in a crash, but its memory stays.
CRASH_BEFORE_WRITE = 6  # It resembles the crash after the write before.
THROTTLING = 7  # Most client libraries retry by themselves.
SHORT_PAUSE = 7  # It only makes events arrive together.
TIMEOUT = 8  # It resembles the server error.

# A stale cache shows the operator an earlier step.
STALE_BEFORE_RETURN = 0  # That step made it delete an object that has since returned, so it deletes the new one.
STALE_OTHERWISE = 3  # It repeats old writes, which the next reconciliation usually corrects.
IF_ALL_STALE = 3  # With all resources stale, its view is at least consistent.

# The operator never sees the state that a step has made.
SKIPPED_CHANGE = 1  # Work that only this state triggers, such as a cleanup, is never done.
SKIPPED_CREATION = 3  # An object that is first seen in a later state is an everyday case.
IF_NO_REACTION = 3  # The operator wrote nothing for this step, so little can be missed.

# A watch is late, or loses events.
LAG_WITH_GENERATED_NAMES = 1  # The operator does not see its own object yet, and makes another.
MISSED_DELETION = 2  # A list does not report deletions.
LAG = 3  # It acts on a state from before its own writes.
STALL_OF_OWN_CREATIONS = 3  # It may create them again.
MISSED_TRANSITIONS = 4  # Several events of a dependent object become one, and it may have waited for the first.
OTHER_LATE_EVENTS = 6  # The operator only learns later what it would have learnt anyway.
