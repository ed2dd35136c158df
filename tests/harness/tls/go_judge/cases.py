"""Generates chains and PEM texts. A case depends only on its seed.

A case begins as a good chain, and then gets a few changes. So the cases lie near the line between good and bad.
"""

import base64
import copy
import ipaddress
import random
from dataclasses import dataclass

from harness.tls.go_judge.encoding import (
    FALSE,
    NULL,
    TRUE,
    Draft,
    Signer,
    extension,
    integer,
    moment,
    name,
    oid,
    rsa_key_info,
    sequence,
    value,
)

NOW = 1_900_000_000
DAY_S = 86400
BASIC_CONSTRAINTS = "2.5.29.19"
ALTERNATIVES = "2.5.29.17"
_KEYS = ("p256", "p256'", "p256''", "p256'''", "ed25519", "ed25519'", "rsa1024", "rsa1024'", "rsa2048")
_RARE_KEYS = ("p224", "p384", "p521", "k256", "ed448", "rsa768")
_USAGES = ("1.3.6.1.5.5.7.3.1", "1.3.6.1.5.5.7.3.2", "1.3.6.1.5.5.7.3.3", "2.5.29.37.0", "1.2.3.4")
_POLICIES = ("1.2.3.1", "1.2.3.2", "1.2.3.3", "2.5.29.32.0")
_HOSTS = (
    *("a.example.test", "A.Example.TEST", "a.example.test.", "b.a.example.test", "example.test", "other.test", "x"),
    *("a_b.example.test", "-a.example.test", "*.example.test", "10.0.0.1", "::ffff:10.0.0.1", "fd00::1", "[fd00::1]"),
)
_DOMAINS = (
    *("a.example.test", "example.test", "EXAMPLE.test", ".example.test", ".a.example.test", "b.example.test", "test"),
    *("ample.test", "other.test", "", "x"),
)
_ODD_DOMAINS = (
    "*.example.test",
    "a*.example.test",
    "*.*.test",
    "*",
    "a.example.test.",
    "a..test",
    ".",
    "a b",
    "é.test",
)
_EMAILS = ("me@example.test", "Me@EXAMPLE.test", "me@a.example.test", '"m e"@example.test', "m\\e@example.test", "me@")
_ODD_EMAILS = ("me", "me.@example.test", '"me@example.test', "me@example..test", "me@a@example.test")
_URIS = ("spiffe://example.test/a", "https://a.EXAMPLE.test:443/", "https://other.test", "urn:a:b")
_ODD_URIS = (
    "https://10.0.0.1/",
    "https://[fd00::1]/",
    "https://[fd00::1]:1/",
    "https://a..test/",
    "https://a b/",
    "x://a:1:2",
)
_ADDRESSES = ("10.0.0.1", "10.0.1.1", "192.168.0.1", "fd00::1", "::ffff:10.0.0.1")
_RANGES = ("10.0.0.0/8", "10.0.0.0/24", "10.0.0.9/24", "0.0.0.0/0", "9.0.0.0/8", "fd00::/8", "::/0", "::ffff:a00:0/104")
_ODD_TIMES = (
    *((0x17, "2001010000Z"), (0x17, "200101000000+0130"), (0x17, "200101000000+0000"), (0x17, "500101000000Z")),
    *((0x17, "200230000000Z"), (0x17, "200101000060Z"), (0x18, "20200101000000.5Z"), (0x18, "00000101000000Z")),
    *((0x18, "20200101000000Z"), (0x18, "202001010000Z"), (0x18, "20200101000000-2400"), (0x0C, "200101000000Z")),
)


@dataclass(frozen=True)
class Case:
    sent: tuple[bytes, ...]
    roots: bytes
    usage: str
    host: str
    key: str
    changes: tuple[str, ...]


def pem(encoded, label=b"CERTIFICATE"):
    return b"-----BEGIN %s-----\n%s-----END %s-----\n" % (label, base64.encodebytes(encoded), label)


def authority(subject, key, issuer=None):
    """Return the draft of a CA, which signs itself unless it has an issuer."""
    draft = end_entity(subject, key, issuer)
    draft.add(BASIC_CONSTRAINTS, sequence(TRUE), TRUE)
    return draft


def end_entity(subject, key, issuer=None):
    issuer_name, issuer_key = (issuer.subject, issuer.key) if issuer else (subject, key)
    return Draft(subject, key, issuer_name, Signer(issuer_key), moment(NOW - 4000 * DAY_S), moment(NOW + 9000 * DAY_S))


class _Maker:
    """Makes one case. Each method whose name begins with `change_` is one kind of change."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        self.usage = self.pick(("server", "server", "client", "client", "any"))
        self.host = "a.example.test" if self.usage == "server" else ""
        keys = self.random.sample(_KEYS, self.pick((2, 2, 3, 3, 4, 5)))
        self.chain = [authority(name("root"), keys[0])]
        for depth, key in enumerate(keys[1:-1]):
            self.chain.insert(0, authority(name(f"intermediate-{depth}"), key, self.chain[0]))
        self.leaf = end_entity(name("leaf", "group"), keys[-1], self.chain[0])
        self.leaf.add(ALTERNATIVES, sequence(value(0x82, b"a.example.test"), value(0x87, bytes([10, 0, 0, 1]))))
        self.chain.insert(0, self.leaf)
        self.sent = self.chain[:-1]
        self.roots = self.chain[-1:]
        self.damaged = []
        self.tampered = []

    def pick(self, choices):
        return self.random.choice(choices)

    def some(self, usual, odd=(), count_max=3):
        """Return a few of the usual values, and now and then an odd one."""
        chosen = self.random.sample(usual, self.random.randint(0, count_max))
        return [*chosen, self.pick(odd)] if odd and self.random.random() < 0.2 else chosen

    def any_certificate(self):
        return self.pick(self.chain)

    def any_authority(self):
        return self.pick(self.chain[1:])

    def criticality(self):
        return self.pick((b"", b"", TRUE, FALSE))

    def children_of(self, draft):
        return [each for each in self.chain if each.issuer == draft.subject and each.signer.key == draft.key]

    def place(self, draft):
        """Put another certificate among the trusted ones or among those that are sent."""
        if self.random.random() < 0.5:
            self.roots.insert(self.random.randint(0, len(self.roots)), draft)
        else:
            self.sent.insert(self.random.randint(1, len(self.sent)), draft)

    def change_dates(self):
        offset_s = self.pick((-DAY_S, -1, 0, 1, DAY_S))
        setattr(self.any_certificate(), self.pick(("not_before", "not_after")), moment(NOW + offset_s))

    def change_form_of_date(self):
        tag, text = self.pick(_ODD_TIMES)
        self.any_certificate().not_before = value(tag, text.encode())

    def change_basic_constraints(self):
        draft = self.any_certificate()
        draft.extensions.pop(BASIC_CONSTRAINTS, None)
        fields = self.pick((None, b"", FALSE, TRUE, integer(0), TRUE + integer(-1), b"\x01\x01\x01"))
        if fields is not None:
            draft.add(BASIC_CONSTRAINTS, sequence(fields), self.criticality())

    def change_path_length(self):
        self.any_authority().add(BASIC_CONSTRAINTS, sequence(TRUE, integer(self.pick((0, 0, 1, 2)))))

    def change_version(self):
        draft = self.any_certificate()
        draft.version = self.pick((1, 1, 1, 2, 4))
        if self.random.random() < 0.7:
            draft.extensions.clear()

    def change_serial(self):
        self.any_certificate().serial = self.pick((0, 0, -1, 1 << 200))

    def change_key_usage(self):
        bits = self.pick(
            (b"\x07\x80", b"\x02\x04", b"\x02\x84", b"\x05\x20", b"\0", b"\0\0\x40", b"\0\x01", b"\x03\x04")
        )
        self.any_certificate().add("2.5.29.15", value(0x03, bits), self.criticality())

    def change_extended_usages(self):
        self.any_certificate().add("2.5.29.37", sequence(*map(oid, self.some(_USAGES))), self.criticality())

    def change_key_identifiers(self):
        for draft in self.chain:
            critical = TRUE if self.random.random() < 0.02 else b""
            if self.random.random() < 0.7:
                draft.add("2.5.29.14", value(0x04, self.pick((b"one", b"two"))), critical)
            if self.random.random() < 0.7:
                draft.add("2.5.29.35", sequence(self.pick((value(0x80, b"one"), value(0x80, b"two"), b""))))

    def change_other_extension(self):
        dotted, content = self.pick(
            (
                ("1.2.3.4", NULL),
                ("2.16.840.1.113730.1.1", value(0x03, b"\x05\x20")),  # The Netscape type says "email".
                ("2.5.29.18", sequence(value(0x82, b"issuer.test"))),
                ("2.5.29.31", sequence(sequence(value(0xA0, value(0xA0, value(0x86, b"http://crl.test/")))))),
                ("2.5.29.31", sequence(sequence(value(0xA0, value(0xA1))))),
                ("1.3.6.1.5.5.7.1.1", sequence(sequence(oid("1.3.6.1.5.5.7.48.2"), value(0x86, b"http://ca.test/")))),
            )
        )
        self.any_certificate().add(dotted, content, self.criticality())

    def change_repeated_extension(self):
        self.any_certificate().extensions["again"] = extension(BASIC_CONSTRAINTS, sequence(TRUE))

    def change_key(self):
        draft = self.any_certificate()
        key = self.pick(_RARE_KEYS + _KEYS)
        for child in self.children_of(draft):
            child.signer = Signer(key)
        draft.key = key

    def change_form_of_key(self):
        modulus = (1 << self.pick((1023, 2047, 8191, 8192))) + self.pick((0, 1, 1))
        self.any_authority().key_info = rsa_key_info(modulus, self.pick((65537, 65537, 1, 4, 0, (1 << 31) + 1)))

    def change_signature_scheme(self):
        draft = self.any_certificate()
        digest = self.pick(("MD5", "SHA1", "SHA224", "SHA256", "SHA384", "SHA512"))
        draft.signer = Signer(draft.signer.key, digest, self.pick((0, 0, 20, 32, 48, 64)))

    def change_signer(self):
        self.any_certificate().signer = Signer(self.pick(_KEYS))

    def change_after_signing(self):
        self.tampered.append(self.any_certificate())

    def change_a_byte(self):
        self.damaged.append(self.any_certificate())

    def change_name(self):
        draft = self.any_certificate()
        common_name = self.pick(("root", "root", "leaf", "a.example.test", "", "ca_1", "é", "n" * 70))
        subject = name(common_name, self.pick(("", "", "firm")), self.pick((0x0C, 0x0C, 0x13, 0x14, 0x16, 0x1E, 0x1A)))
        for child in self.children_of(draft):
            child.issuer = subject
        draft.subject = subject

    def change_leaf_to_name_of_its_ca(self):
        self.leaf.subject = self.leaf.issuer

    def change_spelling_of_issuer(self):
        self.chain[-2].issuer = self.pick((name("root", tag=0x13), name("ROOT")))

    def change_host(self):
        self.host = self.pick(_HOSTS) if self.usage != "client" else ""

    def change_alternatives(self):
        entries = [value(0x82, each.encode()) for each in self.some(_DOMAINS + _ODD_DOMAINS[:1], _ODD_DOMAINS)]
        entries += [value(0x82, b"a.example.test")] * self.pick((0, 1, 1, 1))
        entries += [value(0x87, ipaddress.ip_address(each).packed) for each in self.some(_ADDRESSES, count_max=1)]
        entries += [value(0x81, each.encode()) for each in self.some(_EMAILS, _ODD_EMAILS, count_max=1)]
        entries += [value(0x86, each.encode()) for each in self.some(_URIS, _ODD_URIS, count_max=1)]
        if self.random.random() < 0.1:
            entries = [self.pick((value(0x88, b"\x2a"), value(0x87, b"\x01"), value(0xA4, name("directory"))))]
        self.pick((self.leaf, self.leaf, self.any_certificate())).add(
            ALTERNATIVES, sequence(*entries), self.criticality()
        )

    def change_to_no_alternatives(self):
        self.leaf.extensions.pop(ALTERNATIVES, None)

    def change_name_constraints(self):
        fields = [value(tag, *self.subtrees()) for tag in self.pick(((0xA0,), (0xA1,), (0xA0, 0xA1)))]
        self.any_authority().add("2.5.29.30", sequence(*fields), self.criticality())
        if self.random.random() < 0.6:
            self.change_alternatives()

    def subtrees(self):
        entries = []
        for kind in self.random.sample(("dns", "address", "email", "uri"), self.pick((1, 1, 2))):
            if kind == "address":
                ranges = map(ipaddress.ip_interface, self.some(_RANGES))
                entries += [value(0x87, each.ip.packed, each.netmask.packed) for each in ranges]
            else:
                usual = _DOMAINS + _EMAILS if kind == "email" else _DOMAINS
                tag = {"dns": 0x82, "email": 0x81, "uri": 0x86}[kind]
                entries += [value(tag, each.encode()) for each in self.some(usual, (*_ODD_DOMAINS, "10.0.0.1"))]
        if self.random.random() < 0.1:
            entries.append(self.pick((value(0xA4, name("firm")), value(0x87, b"\1\2\3\4\xff\0\xff\0"), value(0x87))))
        return map(sequence, entries)

    def change_policies(self):
        for draft in self.chain:
            if self.random.random() < 0.9:
                policies = self.random.sample(_POLICIES, self.pick((1, 2, 2, 3)))
                draft.add("2.5.29.32", sequence(*(sequence(oid(each)) for each in policies)))
            if self.random.random() < 0.5:
                limits = [integer(self.pick((0, 0, 1, 2)), tag) for tag in self.pick(((0x80,), (0x81,), (0x80, 0x81)))]
                draft.add("2.5.29.36", sequence(*limits), TRUE)
            if self.random.random() < 0.3:
                pairs = [self.random.sample(_POLICIES[: self.pick((3, 3, 3, 4))], 2) for _ in range(self.pick((1, 2)))]
                draft.add("2.5.29.33", sequence(*(sequence(*map(oid, pair)) for pair in pairs)))
            if self.random.random() < 0.3:
                draft.add("2.5.29.54", integer(self.pick((0, 1))))

    def change_order(self):
        self.sent[1:] = self.random.sample(self.sent[1:], len(self.sent) - 1)

    def change_what_is_sent(self):
        self.sent[1:] = self.random.choices(self.chain, k=self.random.randint(0, len(self.chain) + 1))

    def change_what_is_trusted(self):
        self.roots = self.random.sample(self.chain, self.pick((0, 1, 1, 1, 2)))

    def change_by_a_twin(self):
        """Add a CA with the name of another, as a rotation, a renewal or a forgery does."""
        twin = copy.deepcopy(self.any_authority())
        twin.serial = 2
        if self.random.random() < 0.5:
            twin.key = self.pick(_KEYS)
            twin.signer = self.pick((twin.signer, Signer(twin.key)))
        if self.random.random() < 0.3:
            twin.not_after = moment(NOW - DAY_S)
        self.place(twin)

    def change_by_cross_signing(self):
        """Let one certificate of the chain sign another one again, which may close a loop."""
        signed = self.any_authority()
        self.place(authority(signed.subject, signed.key, self.any_certificate()))

    def change_by_a_crowd(self):
        model = self.any_authority()
        for number in range(self.pick((3, 6, 97, 99, 100))):
            crowd = authority(model.subject, self.pick((model.key, "ed25519''")), self.pick((None, model)))
            crowd.serial = 10 + number
            self.sent.insert(1, crowd)

    def encoded(self, draft):
        content = draft.to_be_signed()
        if any(draft is each for each in self.damaged):
            at = self.random.randrange(len(content))
            byte = self.pick((content[at] ^ 1 << self.random.randrange(8), 0, 0xFF, content[at] - 1 & 0xFF))
            content = content[:at] + bytes([byte]) + content[at + 1 :]
        signed = draft.signed(content)
        if any(draft is each for each in self.tampered):
            signed = signed[:-1] + bytes([signed[-1] ^ 1])
        return signed


CHANGES = sorted(method for method in vars(_Maker) if method.startswith("change_"))
# These changes have the most variants, so they are chosen more often.
_RICH = ("change_a_byte", "change_name_constraints", "change_policies", "change_by_a_twin", "change_alternatives")
_WEIGHTS = [4 if change in _RICH else 0.3 if change == "change_by_a_crowd" else 1 for change in CHANGES]


def chain(seed):
    maker = _Maker(seed)
    changes = maker.random.choices(CHANGES, _WEIGHTS, k=maker.pick((1, 1, 2, 2, 3, 4)))
    for change in changes:
        getattr(maker, change)()
    encoded = {}
    for draft in (*maker.sent, *maker.roots):
        if id(draft) not in encoded:
            encoded[id(draft)] = maker.encoded(draft)
    sent = tuple(encoded[id(draft)] for draft in maker.sent)
    roots = b"".join(pem(encoded[id(draft)]) for draft in maker.roots)
    return Case(sent, roots, maker.usage, maker.host, maker.leaf.key, tuple(changes))


_PEM_PIECES = (
    *(b"\n", b"\r\n", b"\r", b" ", b"\t", b"\xef\xbb\xbf", b"\xc2\xa0", b"=", b"-", b":", b"QQ", b"# a comment\n"),
    *(b"Proc-Type: 4,ENCRYPTED\n", b"-----BEGIN A-----\n", b"\n-----END A-----\n", b"-----END ", b"-----BEGIN "),
)


def pem_text(seed):
    """Return a few blocks, as an editor, a template or a paste may have spoilt them."""
    chance = random.Random(seed)
    labels = chance.choices((b"A", b"A", b"B C", b""), k=chance.randint(1, 3))
    text = b"".join(pem(chance.randbytes(chance.choice((0, 1, 2, 3, 60))), label) for label in labels)
    if chance.random() < 0.2:
        text = text.replace(b"\n", b"\r\n")
    for _ in range(chance.randint(0, 3)):
        line_starts = [0, *(at + 1 for at, byte in enumerate(text) if byte == ord("\n"))]
        line_start = chance.choice(line_starts)
        at = chance.choice((line_start, max(line_start - 1, 0), chance.randint(0, len(text))))
        removed = chance.choice((0, 0, 1, 20))
        text = text[:at] + chance.choice((b"", *_PEM_PIECES)) + text[at + removed :]
    return text
