// This program answers how Go's standard library reads a text.
//
// Each line of its input is the name of a reader, a space, and a text in hexadecimal.
// Each line of its output has the fields of the answer in hexadecimal, with spaces between them.
// The first field is "ok" or "error".
package main

import (
	"bufio"
	"encoding/hex"
	"errors"
	"fmt"
	"log"
	"net"
	"net/netip"
	"net/url"
	"os"
	"strings"
	"time"
)

type reader func(text string) ([]string, error)

var readers = map[string]reader{
	"url.Parse":           urlWith(url.Parse),
	"url.ParseRequestURI": urlWith(url.ParseRequestURI),
	"net.SplitHostPort":   hostAndPort,
	"net.ParseIP":         ip,
	"net.ParseCIDR":       cidr,
	"netip.ParseAddr":     addr,
	"netip.ParsePrefix":   prefix,
	"time.RFC3339":        timeWith(time.RFC3339),
	"time.RFC3339Micro":   timeWith("2006-01-02T15:04:05.000000Z07:00"),
}

func urlWith(parse func(string) (*url.URL, error)) reader {
	return func(text string) ([]string, error) {
		u, err := parse(text)
		if err != nil {
			return nil, err
		}
		user := ""
		if u.User != nil {
			user = u.User.String() + "@"
		}
		return []string{u.Scheme, u.Opaque, user, u.Host, u.Hostname(), u.Port(), u.EscapedPath(), u.RawQuery, u.Fragment}, nil
	}
}

func hostAndPort(text string) ([]string, error) {
	host, port, err := net.SplitHostPort(text)
	return []string{host, port}, err
}

func ip(text string) ([]string, error) {
	parsed := net.ParseIP(text)
	if parsed == nil {
		return nil, errors.New("nil")
	}
	return []string{parsed.String()}, nil
}

func cidr(text string) ([]string, error) {
	address, network, err := net.ParseCIDR(text)
	if err != nil {
		return nil, err
	}
	return []string{address.String(), network.String()}, nil
}

func addr(text string) ([]string, error) {
	address, err := netip.ParseAddr(text)
	return []string{hex.EncodeToString(address.AsSlice())}, err
}

func prefix(text string) ([]string, error) {
	parsed, err := netip.ParsePrefix(text)
	return []string{hex.EncodeToString(parsed.Addr().AsSlice()), fmt.Sprint(parsed.Bits())}, err
}

func timeWith(layout string) reader {
	return func(text string) ([]string, error) {
		moment, err := time.Parse(layout, text)
		_, offset := moment.Zone()
		return []string{fmt.Sprint(moment.Unix()), fmt.Sprint(moment.Nanosecond()), fmt.Sprint(offset)}, err
	}
}

func answer(line string) []string {
	name, encoded, _ := strings.Cut(line, " ")
	text, err := hex.DecodeString(encoded)
	if err != nil || readers[name] == nil {
		log.Fatalf("cannot read the question %q", line)
	}
	fields, err := readers[name](string(text))
	if err != nil {
		return []string{"error", err.Error()}
	}
	return append([]string{"ok"}, fields...)
}

func main() {
	input := bufio.NewScanner(os.Stdin)
	output := bufio.NewWriter(os.Stdout)
	for input.Scan() {
		fields := answer(input.Text())
		for index, field := range fields {
			fields[index] = hex.EncodeToString([]byte(field))
		}
		fmt.Fprintln(output, strings.Join(fields, " "))
	}
	if err := input.Err(); err != nil {
		log.Fatal(err)
	}
	if err := output.Flush(); err != nil {
		log.Fatal(err)
	}
}
