package main

import (
	"testing"
)

// A token goes wherever the user sends it, but not in clear text to an address that only a node has named.
func TestTokensStayPrivate(t *testing.T) {
	n := nodes{Token: "dnl_x"}
	for address, want := range map[string]bool{
		"https://n1:8443": true, "http://127.0.0.1:8001": true, "http://[::1]:8001": true,
		"http://n1:8000": false, "http://10.0.0.1:8000": false, "http://localhost:8000": false, "n1:8000": false, "%": false,
	} {
		if got := n.mayTell(address); got != want {
			t.Errorf("%s: %v, want %v", address, got, want)
		}
	}
	if !(nodes{}).mayTell("http://n1:8000") {
		t.Error("without a token there is nothing to hide")
	}
}
