package config

import (
	"fmt"
	"io"
	"os"
	"strings"
)

// maxSecret bounds what ReadSecret reads: a file with more is another one.
const maxSecret = 4 << 10

// minSecret is the least length where the secret decides who may do everything: it can be guessed by who overhears gossip.
const minSecret = 16

// ReadSecret returns the secret in a file. One newline at the end does not count, since most editors add it.
func ReadSecret(file string) (string, error) {
	f, err := os.Open(file)
	if err != nil {
		return "", err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, maxSecret+1))
	if err != nil {
		return "", err
	}
	if len(b) > maxSecret {
		return "", fmt.Errorf("%s has more than %d bytes, too many for a secret; check the path", file, maxSecret)
	}
	secret := strings.TrimSuffix(strings.TrimSuffix(string(b), "\n"), "\r")
	if secret == "" {
		return "", fmt.Errorf("%s is empty; write the secret into it", file)
	}
	return secret, nil
}

// WithSecret returns c with the secrets that SecretFile and SecretAcceptFile hold in Secret and SecretAccept.
func (c Config) WithSecret() (Config, error) {
	if c.SecretFile != "" {
		secret, err := ReadSecret(c.SecretFile)
		if err != nil {
			return c, Problem("secret-file", AboutAccess(err))
		}
		c.Secret, c.SecretFile = secret, ""
	}
	if c.SecretAcceptFile != "" {
		secret, err := ReadSecret(c.SecretAcceptFile)
		if err != nil {
			return c, Problem("secret-accept-file", AboutAccess(err))
		}
		c.SecretAccept, c.SecretAcceptFile = secret, ""
	}
	if c.Access == AccessRequired && len(c.Secret) < minSecret {
		return c, Problem("secret", fmt.Errorf("has %d characters; with --access required it needs %d: whoever guesses it is an administrator", len(c.Secret), minSecret))
	}
	return c, nil
}

// PaddedSecrets returns the flags of the secrets that begin or end with an invisible character. It is part of the secret, and a node that
// got the secret another way may lack it. Call WithSecret first.
func (c Config) PaddedSecrets() (flags []string) {
	for _, s := range []struct{ flag, secret string }{{"secret", c.Secret}, {"secret-accept", c.SecretAccept}} {
		if strings.Trim(s.secret, "\ufeff\x00 \t\r\n") != s.secret {
			flags = append(flags, s.flag)
		}
	}
	return flags
}

// AcceptedSecrets are the secrets besides Secret that other nodes may use. An empty one stands for nodes without a secret.
func (c Config) AcceptedSecrets() []string {
	switch c.SecretAccept {
	case "":
		return nil
	case AcceptNone:
		return []string{""}
	}
	return []string{c.SecretAccept}
}
