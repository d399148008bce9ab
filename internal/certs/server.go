package certs

import (
	"bytes"
	"context"
	"crypto/tls"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// lookEvery is how soon a changed file is noticed.
const lookEvery = 10 * time.Second

// Files are in PEM.
type Files struct {
	Cert, Key string // of the server; Cert has the chain, too
	ClientCA  string // authorities of clients' certificates; "": clients have none
}

// Server has the certificate of a server, as its files have it. It is safe for concurrent use.
type Server struct {
	files Files
	log   *slog.Logger
	pair  atomic.Pointer[pair]

	mu   sync.Mutex // held by Look
	seen []byte     // what the last Look found
}

type pair struct {
	config  *tls.Config
	expires time.Time
}

// NewServer reads the files. An error wraps a *FileError.
func NewServer(files Files, log *slog.Logger) (*Server, error) {
	s := &Server{files: files, log: log}
	texts, err := files.read()
	if err != nil {
		return nil, err
	}
	p, err := files.parse(texts)
	if err != nil {
		return nil, err
	}
	s.use(p)
	s.seen = joined(texts)
	return s, nil
}

// Config returns the configuration of a listener. Each connection gets the newest certificate.
func (s *Server) Config() *tls.Config {
	return &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return s.pair.Load().config, nil }}
}

// Expires returns when the first certificate of the chain expires.
func (s *Server) Expires() time.Time { return s.pair.Load().expires }

// Watch looks for changed files until ctx ends.
func (s *Server) Watch(ctx context.Context) {
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			s.Look()
		case <-ctx.Done():
			return
		}
	}
}

// Look reads the files, and uses them if they have changed and are good. Bad ones are logged once.
func (s *Server) Look() {
	s.mu.Lock()
	defer s.mu.Unlock()
	texts, err := s.files.read()
	found := joined(texts)
	if err != nil {
		found = []byte(err.Error())
	}
	if bytes.Equal(found, s.seen) {
		return
	}
	s.seen = found
	var p *pair
	if err == nil {
		p, err = s.files.parse(texts)
	}
	if err != nil {
		s.log.Warn("the new certificate is not used, so clients still get the previous one; correct the certificate and key files",
			"op", "tls", "expires", s.Expires(), "err", err)
		return
	}
	s.use(p)
}

func (s *Server) use(p *pair) {
	s.pair.Store(p)
	if time.Now().After(p.expires) {
		s.log.Warn("the certificate for clients has expired, so they refuse this node; replace its files, and the node loads them",
			"op", "tls", "expires", p.expires)
		return
	}
	s.log.Info("clients get this certificate", "op", "tls", "expires", p.expires)
}

// read returns certificate, key and the clients' authorities, in this order.
func (f Files) read() ([]file, error) {
	texts := make([]file, 3)
	for i, path := range []string{f.Cert, f.Key, f.ClientCA} {
		if path == "" {
			continue
		}
		var err error
		if texts[i], err = readFile(path); err != nil {
			return nil, err
		}
	}
	return texts, nil
}

func joined(texts []file) (all []byte) {
	for _, f := range texts {
		all = append(all, f.text...)
	}
	return all
}

func (f Files) parse(texts []file) (*pair, error) {
	cert, chain, err := keyPair(texts[0], texts[1])
	if err != nil {
		return nil, err
	}
	p := &pair{config: &tls.Config{Certificates: []tls.Certificate{*cert}, NextProtos: []string{"h2", "http/1.1"}}, expires: cert.Leaf.NotAfter}
	for _, c := range chain {
		if c.NotAfter.Before(p.expires) {
			p.expires = c.NotAfter
		}
	}
	if f.ClientCA == "" {
		return p, nil
	}
	if p.config.ClientCAs, err = texts[2].pool(); err != nil {
		return nil, err
	}
	p.config.ClientAuth = tls.VerifyClientCertIfGiven
	// A resumed session would skip the check against the authorities of today.
	p.config.SessionTicketsDisabled = true
	return p, nil
}
