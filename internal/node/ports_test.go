package node

import (
	"strings"
	"testing"
)

func TestAPortInUseGetsAdvice(t *testing.T) {
	first, err := listenForClients(t.Context(), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close()
	addr := first.Addr().String()
	if _, err = listenForClients(t.Context(), addr); err == nil {
		t.Fatal("two listeners have one port")
	}
	got := listenProblem("rpc", addr, err).Error()
	if !strings.Contains(got, "(DUNLIN_RPC): cannot listen on "+addr) || !strings.HasSuffix(got, "or give another port") {
		t.Error(got)
	}
}
