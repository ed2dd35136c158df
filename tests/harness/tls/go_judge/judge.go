// This program says how Go's standard library judges certificates and PEM texts.
//
// Each line of its input is a question in JSON. Each line of its output is the answer, as a JSON string.
package main

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"syscall"
	"time"
)

type question struct {
	Kind  string
	Text  []byte
	Sent  [][]byte
	Key   []byte
	Now   int64
	Usage string
	Host  string
}

var usages = map[string]x509.ExtKeyUsage{
	"server": x509.ExtKeyUsageServerAuth,
	"client": x509.ExtKeyUsageClientAuth,
	"any":    x509.ExtKeyUsageAny,
}

func blocks(q question) string {
	answer := ""
	for block, rest := pem.Decode(q.Text); block != nil; block, rest = pem.Decode(rest) {
		answer += fmt.Sprintf("%x:%x:%t;", block.Type, block.Bytes, len(block.Headers) > 0)
	}
	return answer
}

func roots(q question) *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(q.Text)
	return pool
}

func verify(q question) string {
	options := x509.VerifyOptions{
		Roots:         roots(q),
		Intermediates: x509.NewCertPool(),
		CurrentTime:   time.Unix(q.Now, 0).UTC(),
		DNSName:       q.Host,
		KeyUsages:     []x509.ExtKeyUsage{usages[q.Usage]},
	}
	var leaf *x509.Certificate
	for _, encoded := range q.Sent {
		certificate, err := x509.ParseCertificate(encoded)
		if err != nil {
			return err.Error()
		}
		if leaf == nil {
			leaf = certificate
		} else {
			options.Intermediates.AddCert(certificate)
		}
	}
	chains, err := leaf.Verify(options)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("ok: %d", len(chains[0]))
}

// connectedSockets has buffers. Without them, an alert would block while the other end is still writing.
func connectedSockets() (net.Conn, net.Conn) {
	descriptors, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		log.Fatal(err)
	}
	var ends [2]net.Conn
	for index, descriptor := range descriptors {
		file := os.NewFile(uintptr(descriptor), "socket")
		if ends[index], err = net.FileConn(file); err != nil {
			log.Fatal(err)
		}
		file.Close()
	}
	return ends[0], ends[1]
}

// handshake lets a peer show the certificates, and returns what the verifying end makes of them.
func handshake(q question, own tls.Certificate) string {
	key, err := x509.ParsePKCS8PrivateKey(q.Key)
	if err != nil {
		return "unusable key"
	}
	shown := tls.Certificate{Certificate: q.Sent, PrivateKey: key}
	now := func() time.Time { return time.Unix(q.Now, 0).UTC() }
	near, far := connectedSockets()
	defer near.Close()
	defer far.Close()
	var verifier, peer *tls.Conn
	if q.Usage == "server" {
		verifier = tls.Client(near, &tls.Config{RootCAs: roots(q), ServerName: q.Host, Time: now})
		peer = tls.Server(far, &tls.Config{Certificates: []tls.Certificate{shown}})
	} else {
		verifier = tls.Server(near, &tls.Config{
			Certificates: []tls.Certificate{own},
			ClientAuth:   tls.RequireAndVerifyClientCert,
			ClientCAs:    roots(q),
			Time:         now,
		})
		peer = tls.Client(far, &tls.Config{
			InsecureSkipVerify:   true,
			GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &shown, nil },
		})
	}
	go io.Copy(io.Discard, peer)
	if err := verifier.Handshake(); err != nil {
		return err.Error()
	}
	return "ok"
}

func main() {
	own, err := tls.LoadX509KeyPair(os.Args[1], os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	input := json.NewDecoder(os.Stdin)
	output := json.NewEncoder(os.Stdout)
	for input.More() {
		var q question
		if err := input.Decode(&q); err != nil {
			log.Fatal(err)
		}
		var answer string
		switch q.Kind {
		case "pem":
			answer = blocks(q)
		case "verify":
			answer = verify(q)
		case "handshake":
			answer = handshake(q, own)
		}
		if err := output.Encode(answer); err != nil {
			log.Fatal(err)
		}
	}
}
