package main

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"strings"

	"github.com/dunlindb/dunlin/internal/certs"
	"github.com/dunlindb/dunlin/internal/config"
)

// AfterApply puts the token into Token, wherever it comes from, and resolves the paths. The parser may call it more than once.
func (n *nodes) AfterApply() (err error) {
	for _, f := range []struct {
		flag string
		path *string
	}{{"--ca", &n.CA}, {"--token-file", &n.TokenFile}, {"--client-cert", &n.ClientCert}, {"--client-key", &n.ClientKey}} {
		if *f.path, err = config.Path(*f.path); err != nil {
			return fmt.Errorf("%s: %w", f.flag, err)
		}
	}
	setting := "--token (DUNLIN_TOKEN)"
	if n.TokenFile != "" {
		setting = "--token-file (DUNLIN_TOKEN_FILE)"
		if n.Token != "" {
			return fmt.Errorf("%s: there is a --token (DUNLIN_TOKEN), too; give one of them", setting)
		}
		if n.Token, err = config.ReadSecret(n.TokenFile); err != nil {
			return fmt.Errorf("%s: %w", setting, err)
		}
		n.TokenFile = ""
	}
	if n.Token, err = cleanToken(n.Token); err != nil {
		return fmt.Errorf("%s: %w", setting, err)
	}
	return nil
}

// cleanToken drops what files and copying leave around a token. A token need not be one of Dunlin: a proxy may ask for its own.
func cleanToken(text string) (string, error) {
	token := strings.TrimPrefix(strings.Trim(text, "\ufeff\u00a0 \t\r\n\"'"), "Bearer ")
	switch {
	case strings.ContainsAny(token, "\r\n"):
		return "", errors.New("has a line end in the middle; give the line with the token alone")
	case strings.ContainsFunc(token, func(r rune) bool { return r < ' ' || r > '~' }):
		return "", errors.New("has characters that no token has; copy the whole token again, and save it as UTF-8")
	}
	return token, nil
}

// trust returns the authority of the nodes and the client's certificate. It is nil if neither was given.
func (n nodes) trust() (*tls.Config, error) {
	if n.CA == "" && n.ClientCert == "" && n.ClientKey == "" {
		return nil, nil
	}
	trust := &tls.Config{}
	if n.CA != "" {
		var err error
		if trust.RootCAs, err = certs.ReadPool(n.CA); err != nil {
			return nil, fmt.Errorf("--ca (DUNLIN_CA): %w", err)
		}
	}
	if n.ClientCert == "" {
		if n.ClientKey != "" {
			return nil, errors.New("--client-key (DUNLIN_CLIENT_KEY) needs --client-cert (DUNLIN_CLIENT_CERT)")
		}
		return trust, nil
	}
	pair, err := certs.ReadPair(n.ClientCert, cmp.Or(n.ClientKey, n.ClientCert))
	if err != nil {
		return nil, fmt.Errorf("--client-cert (DUNLIN_CLIENT_CERT) with --client-key (DUNLIN_CLIENT_KEY): %w", err)
	}
	// Certificates would silently leave out one that another authority has signed. This way the node refuses it, and says why.
	trust.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return pair, nil }
	return trust, nil
}
