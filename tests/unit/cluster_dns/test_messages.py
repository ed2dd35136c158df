"""Reading the responses of other servers."""

import dns.edns
import dns.message
import dns.rcode
import dns.rrset
import dnslib
import pytest

from kubette.cluster_dns import messages

COOKIE = dns.edns.GenericOption(dns.edns.COOKIE, b"12345678")


def passed_on(query, response):
    parsed = messages.parse(response.to_wire())
    return dns.message.from_wire(messages.pack(dnslib.DNSRecord.parse(query.to_wire()), parsed, is_tcp=False))


@pytest.mark.parametrize("options", [[], [COOKIE]], ids=["no options", "cookie"])
@pytest.mark.parametrize(
    ("kind", "data"),
    [
        ("A", "192.0.2.1"),
        ("AAAA", "2001:db8::1"),
        ("MX", "0 ."),
        ("TXT", '"one" ""'),
        ("SRV", "1 2 80 a.example."),
        ("HTTPS", "1 . alpn=h2"),
        ("CAA", '0 issue "ca.example"'),
        ("TYPE65280", r"\# 0"),
    ],
)
def test_a_response_with_edns_is_passed_on(kind, data, options):
    query = dns.message.make_query("example.", kind, use_edns=0, options=options)
    response = dns.message.make_response(query)
    response.use_edns(0, options=options)
    response.answer.append(dns.rrset.from_text("example.", 30, "IN", kind, data))
    received = passed_on(query, response)
    assert (received.answer, received.edns, len(received.options)) == (response.answer, 0, len(options))


def test_an_extended_response_code_is_passed_on():
    query = dns.message.make_query("example.", "A", use_edns=0)
    response = dns.message.make_response(query)
    response.set_rcode(dns.rcode.BADCOOKIE)
    assert passed_on(query, response).rcode() == dns.rcode.BADCOOKIE
