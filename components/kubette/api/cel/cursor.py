"""Pure: the parser's position among the tokens, and how it goes on after a syntax error.

cel-go reports several errors for one expression, and which ones depends on how its parser recovers. The same three
moves are made here: drop one token if the next one fits, assume a missing token if the current one could follow it,
or else abandon the grammar rule and skip to a token that an enclosing rule can use. After an error, further errors
are not reported until a token has matched.
"""

import contextlib
import re
from collections.abc import Iterator

from kubette.api.cel import tokens
from kubette.api.cel.nodes import NOWHERE
from kubette.api.cel.tokens import EOF, Token

Kinds = frozenset[str]

RULE_END = "<end of rule>"  # In a set of kinds: whatever may follow the enclosing rule may come here too.
_ERRORS_MAX = 100
_RECOVERIES_MAX = 30
_SKIPPED_TOKENS_MAX = 256
_KEYWORD_AS_FIELD = re.compile("no viable alternative at input '.(true|false|null)'")


class GaveUp(Exception):
    """A limit was reached. The reason is among the cursor's issues."""


class _RuleFailed(Exception):
    """A grammar rule has failed. The argument names the place in the grammar."""


class Cursor:
    def __init__(self, text: str) -> None:
        self.issues: list[tuple[int, str]] = []
        self._source = tokens.split(text)
        self._end = Token(EOF, EOF, len(text))
        self._tokens: list[Token] = []
        self._blanks: list[str] = []  # the whitespace before each token
        self._index = 0
        self._follow_sets: list[Kinds] = []  # what may follow each rule that is being parsed
        self._is_recovering = False
        self._recoveries = 0
        self._failed_index = -1
        self._failed_places: set[object] = set()

    @property
    def token(self) -> Token:
        if self._index == len(self._tokens):
            self._read_token()
        return self._tokens[self._index]

    def peek(self, ahead: int) -> Token:
        while len(self._tokens) <= self._index + ahead:
            self._read_token()
        return self._tokens[self._index + ahead]

    def take(self, *kinds: str) -> Token | None:
        """Consumes the current token if it is of one of these kinds."""
        token = self.token
        if token.kind not in kinds:
            return None
        self._end_recovery()
        self._advance()
        return token

    def expect(self, kind: str, then: Kinds) -> Token:
        """Consumes a token of this kind. `then` is what may follow it."""
        if found := self.take(kind):
            return found
        self._count_recovery()
        if self._maybe_drop_token(frozenset({kind})):
            return self.expect(kind, then)
        if self.token.kind in self._with_enclosing_rules(then):
            self._report(f"missing {kind} at {_quoted(self.token.text)}")
            return Token(kind, "", self.token.at)
        raise self._mismatch(frozenset({kind}))

    def choose(self, expected: Kinds) -> None:
        """Checks the current token at a place where the grammar branches."""
        if self._is_recovering or self.token.kind in expected:
            return
        if not self._maybe_drop_token(expected):
            raise self._mismatch(expected)

    def repeat(self, expected: Kinds) -> None:
        """Checks the current token after a repetition, and skips what can neither repeat nor follow it."""
        if self._is_recovering or self.token.kind in expected:
            return
        self._report_extraneous(expected)
        usable = expected.union(*self._follow_sets, {EOF})
        while self.token.kind not in usable:
            self._advance()

    def no_alternative(self, place: str, ahead: int = 0) -> Exception:
        """Returns the exception to raise when no branch fits the tokens up to `ahead`."""
        offending = self.peek(ahead)
        seen = self.token.text
        if ahead:
            seen += self._blanks[self._index + ahead] + ("" if offending.kind == EOF else offending.text)
        message = f"no viable alternative at input {_quoted(seen)}"
        self._report(_KEYWORD_AS_FIELD.sub(r"mismatched input '\1' expecting IDENTIFIER", message), offending)
        return _RuleFailed(place)

    @contextlib.contextmanager
    def rule(self, follow: Kinds) -> Iterator[None]:
        """Encloses one rule of the grammar. If the rule fails, the code after the `with` block runs."""
        self._follow_sets.append(follow)
        try:
            yield
        except _RuleFailed as failure:
            self._skip_rest_of_rule(failure.args[0])
        self._follow_sets.pop()

    def give_up(self, message: str) -> GaveUp:
        self.issues.append((NOWHERE, message))
        return GaveUp()

    def _read_token(self) -> None:
        blanks = ""
        token = next(self._source, self._end)
        while token.kind in (tokens.BLANK, tokens.UNRECOGNIZED):
            if token.kind == tokens.BLANK:
                blanks += token.text
            else:
                self._add_issue(token, f"token recognition error at: '{token.text}'")
            token = next(self._source, self._end)
        self._tokens.append(token)
        self._blanks.append(blanks)

    def _advance(self) -> None:
        if self.token.kind != EOF:
            self._index += 1

    def _with_enclosing_rules(self, kinds: Kinds) -> Kinds:
        for follow in reversed(self._follow_sets):
            if RULE_END not in kinds:
                break
            kinds = (kinds - {RULE_END}) | follow
        return kinds

    def _maybe_drop_token(self, expected: Kinds) -> bool:
        if self.peek(1).kind not in expected:
            return False
        self._report_extraneous(expected)
        self._advance()
        self._end_recovery()
        return True

    def _skip_rest_of_rule(self, place: object) -> None:
        self._count_recovery()
        start = self._index
        if self._failed_index == self._index and place in self._failed_places:
            self._advance()  # Without progress, the same failure would repeat for ever.
        self._failed_index = self._index
        self._failed_places.add(place)
        usable = frozenset({EOF}).union(*self._follow_sets)
        while self.token.kind not in usable:
            if self._index - start >= _SKIPPED_TOKENS_MAX:
                raise self.give_up(f"error recovery token lookahead limit exceeded: {_SKIPPED_TOKENS_MAX}")
            self._advance()

    def _count_recovery(self) -> None:
        self._recoveries += 1
        if self._recoveries > _RECOVERIES_MAX:
            self._add_issue(self.token, f"error recovery attempt limit exceeded: {_RECOVERIES_MAX}")
            raise GaveUp

    def _end_recovery(self) -> None:
        self._is_recovering = False
        self._failed_index = -1
        self._failed_places.clear()

    def _mismatch(self, expected: Kinds) -> Exception:
        self._report(f"mismatched input {_quoted(self.token.text)} expecting {tokens.describe(expected)}")
        return _RuleFailed(expected)

    def _report_extraneous(self, expected: Kinds) -> None:
        self._report(f"extraneous input {_quoted(self.token.text)} expecting {tokens.describe(expected)}")

    def _report(self, message: str, token: Token | None = None) -> None:
        if not self._is_recovering:
            self._is_recovering = True
            self._add_issue(token or self.token, message)

    def _add_issue(self, token: Token, message: str) -> None:
        if len(self.issues) >= _ERRORS_MAX:
            self.issues.append((token.at, f"Syntax error: More than {_ERRORS_MAX} syntax errors"))
            raise GaveUp
        self.issues.append((token.at, f"Syntax error: {message}"))


def _quoted(text: str) -> str:
    escaped = text.replace("\t", "\\t").replace("\n", "\\n").replace("\r", "\\r")
    return f"'{escaped}'"
