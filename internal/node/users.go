package node

import (
	"errors"

	"github.com/dunlindb/dunlin/internal/config"
	"github.com/dunlindb/dunlin/internal/transport"
)

// secrets are those with which operators sign their credentials.
func (n *Node) secrets() (out []string) {
	for _, s := range []string{n.cfg.Secret, n.cfg.SecretAccept} {
		if s != "" && s != config.AcceptNone {
			out = append(out, s)
		}
	}
	return out
}

// isOlder reports whether a peer refused a call because its program does not know the endpoint.
func isOlder(err error) bool {
	var failed *transport.Error
	return errors.As(err, &failed) && failed.Code() == transport.CodeUnknownEndpoint
}
