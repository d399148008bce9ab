package config

import (
	"errors"
	"fmt"
)

// hasSecret reports whether the node has a secret, wherever it comes from.
func (c Config) hasSecret() bool { return c.Secret != "" || c.SecretFile != "" }

func (c Config) checkSecretFile() error {
	if c.Secret != "" && c.SecretFile != "" {
		return errors.New("there is a --secret (DUNLIN_SECRET), too; give one of them")
	}
	return nil
}

func (c Config) checkSecretAccept() error {
	if c.SecretAccept == AcceptNone && !c.hasSecret() {
		return errors.New("without --secret (DUNLIN_SECRET), all other nodes have none either; remove it")
	}
	return nil
}

func (c Config) checkSecretAcceptFile() error {
	if c.SecretAccept != "" && c.SecretAcceptFile != "" {
		return errors.New("there is a --secret-accept (DUNLIN_SECRET_ACCEPT), too; give one of them")
	}
	return nil
}

// AcceptNone as SecretAccept admits nodes without a secret.
const AcceptNone = "none"

func (c Config) checkHTTPS() error {
	if c.HTTPS == "" {
		if c.TLSCert != "" || c.TLSKey != "" {
			return errors.New("is missing, and there is a certificate; give the address too, e.g. :8443, or remove --tls-cert and --tls-key")
		}
		return nil
	}
	if c.TLSCert == "" || c.TLSKey == "" {
		return errors.New("needs --tls-cert (DUNLIN_TLS_CERT) and --tls-key (DUNLIN_TLS_KEY); dunlin cert makes both")
	}
	if err := checkListen(c.HTTPS); err != nil {
		return err
	}
	for _, other := range []struct{ flag, addr string }{{"--http", c.HTTP}, {"--rpc", c.RPC}, {"--gossip", c.Gossip}} {
		if err := c.checkDistinct(c.HTTPS, other.flag, other.addr); err != nil {
			return err
		}
	}
	return nil
}

func (c Config) checkClientCA() error {
	if c.TLSClientCA != "" && c.HTTPS == "" {
		return errors.New("needs --https (DUNLIN_HTTPS)")
	}
	return nil
}

func (c Config) checkAccess() error {
	switch {
	case c.Access == "" || c.Access == AccessOpen:
		return nil
	case c.Access != AccessRequired:
		return fmt.Errorf("%q is unknown; use open or required", c.Access)
	case c.SecretAccept == AcceptNone:
		return errors.New("required does not go with --secret-accept none (DUNLIN_SECRET_ACCEPT): whoever has no secret could join as a node, and read everything")
	case !c.hasSecret():
		return errors.New("required needs --secret (DUNLIN_SECRET) or --secret-file (DUNLIN_SECRET_FILE): the operator needs the secret to create users")
	}
	return nil
}
