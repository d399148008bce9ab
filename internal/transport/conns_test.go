package transport

import (
	"io"
	"os"
	"strings"
	"testing"
)

func TestOnlyAMismatchAdvisesComparingSecrets(t *testing.T) {
	h := handshake{shaker: &shaker{cluster: "a"}}
	for err, want := range map[error]bool{
		h.check(identity{cluster: "b"}):                    true,
		h.accept(message{}, stepServer):                    true,
		&refusal{text: errSecret.Error(), theirs: true}:    true,
		h.check(identity{cluster: "a"}):                    false,
		&refusal{text: "a copied directory", proved: true}: false,
		io.EOF:                 false,
		os.ErrDeadlineExceeded: false,
	} {
		if got := handshakeAdvice(err); strings.Contains(got, "secrets") != want {
			t.Errorf("%v: %s", err, got)
		}
	}
}
