package access

import (
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
	"time"
)

const (
	// Prefix is how each credential of a cluster begins. Others in a request are meant for somebody else, such as a proxy.
	Prefix = "dnl_"

	operatorPrefix = Prefix + "operator_" // tokens have no lower-case letters
	operatorLife   = 5 * time.Minute
)

// newToken returns a credential with 260 random bits.
func newToken() string { return Prefix + rand.Text() + rand.Text() }

// TokenID returns the public id of a token, by which lists and logs name it.
func TokenID(credential string) string { return idOf(sha256.Sum256([]byte(credential))) }

func idOf(hash [sha256.Size]byte) string { return hex.EncodeToString(hash[:6]) }

// OperatorCredential returns a credential that has every right for five minutes. It is made of the cluster's secret.
func OperatorCredential(secret string, now time.Time) string {
	return operatorPrefix + sign(operatorKey(secret), strconv.FormatInt(now.Unix(), 10))
}

// secretForms returns a secret with and without a line end. A variable that was filled from a file keeps the line end, and
// --secret-file drops it. The operator is admitted either way.
func secretForms(secret string) []string {
	bare := strings.TrimRight(secret, "\r\n")
	if bare == "" {
		return []string{secret}
	}
	return []string{secret, bare, bare + "\n", bare + "\r\n", bare + "\r"}
}

// operatorKey is not the secret itself, so that no other message between nodes can pass for a credential.
func operatorKey(secret string) []byte {
	key, err := hkdf.Key(sha256.New, []byte(secret), nil, "dunlin operator credential", sha256.Size)
	if err != nil {
		panic(err) // the length is a constant
	}
	return key
}

// sign returns what follows operatorPrefix.
func sign(key []byte, issued string) string {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(issued))
	return issued + "_" + hex.EncodeToString(mac.Sum(nil))
}

func checkOperator(keys [][]byte, signed string, now time.Time) error {
	issued, _, _ := strings.Cut(signed, "_")
	for _, key := range keys {
		if !hmac.Equal([]byte(signed), []byte(sign(key, issued))) {
			continue
		}
		seconds, err := strconv.ParseInt(issued, 10, 64)
		// The clock of the operator's machine may be ahead. A credential from the far future would be good for long.
		if err != nil || now.Sub(time.Unix(seconds, 0)).Abs() > operatorLife {
			return fmt.Errorf("%w: a credential of the operator is valid for %.0f minutes; make a new one, and check the clocks of both machines", ErrExpired, operatorLife.Minutes())
		}
		return nil
	}
	return fmt.Errorf("%w: the credential of the operator was not made with the secret of this cluster", ErrUnknown)
}
