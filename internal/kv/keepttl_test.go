package kv

import (
	"errors"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/internal/catalog/buckets"
	"github.com/dunlindb/dunlin/internal/model/crdt"
)

// The service has no coordinator and no registers, so a write that is not refused panics.
func TestKeepTTLIsRefusedBeforeAnythingIsStored(t *testing.T) {
	s := New(nil, Options{WithoutKeepTTL: func() []string { return []string{"n2", "n5"} }})
	for _, c := range []struct {
		target Target
		want   string
	}{
		{Target{Bucket: "b"}, "b, which has no type"},
		{Target{Bucket: "b", Props: buckets.Properties{LastWriteWins: true}}, "b, which has no type"},
		{Target{Props: buckets.Properties{Type: crdt.Counter}}, "upgrade n2, n5"},
		{Target{Strong: true}, "upgrade n2, n5"},
	} {
		_, err := s.Write(t.Context(), Write{Target: c.target, WriteOptions: WriteOptions{KeepTTL: true}, Value: []byte("1")})
		if !errors.Is(err, ErrKeepTTL) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v, want %q", c.target, err, c.want)
		}
	}
}
