package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/alecthomas/kong"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/catalog/access"
)

// plain adds to the failure of a request what the user of a command can do about it.
func plain(err error) error {
	if text := advice(err); text != "" {
		return fmt.Errorf("%w; %s", err, text)
	}
	return err
}

func advice(err error) string {
	if p, ok := errors.AsType[*client.Problem](err); ok {
		return adviceForProblem(p)
	}
	if e, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return adviceForCertificate(e)
	}
	if e, ok := errors.AsType[*net.DNSError](err); ok && e.IsNotFound {
		return "check the host name in --url (DUNLIN_URL)"
	}
	op, _ := errors.AsType[*net.OpError](err)
	_, notTLS := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case isDial(err):
		return "is the node running? Start it, or name another with --url (DUNLIN_URL)"
	case op != nil && op.Op == "remote error" && strings.Contains(op.Err.Error(), "certificate"):
		return "the server needs a --client-cert (DUNLIN_CLIENT_CERT) that has not expired and that its --tls-client-ca has signed; dunlin cert --client makes one"
	case notTLS, errors.Is(err, http.ErrSchemeMismatch):
		return "use http:// in --url (DUNLIN_URL), or the port of the node's --https"
	case errors.Is(err, io.EOF), errors.Is(err, syscall.ECONNRESET):
		return "the other side closed the connection; check that the node runs, and that --url (DUNLIN_URL) has the port of its --http or --https"
	case err != nil && strings.Contains(err.Error(), "malformed HTTP"): // net/http has no type for it
		return "that port does not speak HTTP; give --url (DUNLIN_URL) the port of the node's --http or --https"
	case errors.Is(err, context.DeadlineExceeded):
		return "no answer came within the time limit"
	}
	return ""
}

func adviceForCertificate(err error) string {
	if _, ok := errors.AsType[x509.HostnameError](err); ok {
		return "use a host of the certificate in --url (DUNLIN_URL), or add this one with dunlin cert --hosts"
	}
	if e, ok := errors.AsType[x509.CertificateInvalidError](err); ok && e.Reason == x509.Expired {
		return "check the clock of this machine, or renew the certificate with dunlin cert"
	}
	return "give the nodes' certificate authority with --ca (DUNLIN_CA)"
}

func adviceForProblem(p *client.Problem) string {
	if p.Status == http.StatusBadRequest && strings.Contains(p.Detail, "HTTP request to an HTTPS server") {
		return "use https:// in --url (DUNLIN_URL)"
	}
	if p.Parameter == "with" && strings.HasPrefix(p.Detail, "unknown parameter") {
		return p.Node + " runs an older program, which knows no --with: name an upgraded node with --url (DUNLIN_URL), " +
			"or run dunlin remove, after which the new node joins by itself"
	}
	if p.Status != http.StatusUnauthorized || !hasCause(p, client.CauseNoCredentials) {
		return ""
	}
	secret, err := machineSecret()
	if err != nil {
		return fmt.Sprintf("the command could not sign as the operator: %v", err)
	}
	if u, err := url.Parse(p.Endpoint); err == nil && secret != "" && !maySign(u) {
		return "the operator's credential goes only to this machine or over HTTPS; use such a --url (DUNLIN_URL), or give --token (DUNLIN_TOKEN)"
	}
	return "commands take a token by DUNLIN_TOKEN or --token-file, the nodes' secret by DUNLIN_SECRET_FILE, or --client-cert at an https URL of a node with --tls-client-ca"
}

// aboutUsage adds advice to an error of the parser.
func aboutUsage(args []string, err error) error {
	return aboutDurations(aboutWords(args, aboutDashes(args, err)))
}

// aboutDurations names the units of a duration. The parser's message does not.
func aboutDurations(err error) error {
	if text, _, found := strings.Cut(err.Error(), ": time: "); found {
		return fmt.Errorf("%s; use a number with the unit ms, s, m or h, such as 30s, or 168h for a week", text)
	}
	return err
}

// aboutWords explains an unknown command, and too many or too few arguments.
func aboutWords(args []string, err error) error {
	text, command := err.Error(), commandOf(err)
	extra := strings.HasPrefix(text, "unexpected argument")
	aboutKey := len(args) >= 3 && strings.HasPrefix(command, "dunlin kv ")
	switch {
	case extra && command == "dunlin" && slices.Contains([]string{"get", "put"}, args[0]):
		return fmt.Errorf(`unexpected argument %s, did you mean "kv %[1]s"?`, args[0])
	case strings.Contains(text, "did you mean"):
	case aboutKey && extra:
		return fmt.Errorf("%w; put a key or value that has spaces in quotes", err)
	case aboutKey && strings.HasPrefix(text, `expected "<key>"`):
		return fmt.Errorf("%w; bucket and key are two words: dunlin kv get demo greeting", err)
	case extra, strings.HasPrefix(text, `expected "<`):
		return fmt.Errorf("%w; see %s --help", err, command)
	}
	return err
}

// commandOf returns the command that the parser had recognised when it failed, such as "dunlin kv".
func commandOf(err error) string {
	words := []string{"dunlin"}
	if e, ok := errors.AsType[*kong.ParseError](err); ok && e.Context != nil {
		for _, step := range e.Context.Path {
			if step.Command != nil {
				words = append(words, step.Command.Name)
			}
		}
	}
	return strings.Join(words, " ")
}

var tokenInText = regexp.MustCompile(access.Prefix + `([A-Z2-7]{20,}|operator_[0-9]+_[0-9a-f]+)`)

// withoutTokens hides tokens in a message. Messages repeat arguments, and a token may have been typed in the place of another one.
func withoutTokens(text string) string {
	return tokenInText.ReplaceAllString(text, access.Prefix+"…")
}
