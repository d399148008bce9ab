package storage

import (
	"bytes"
	"os"
	"path/filepath"
	"reflect"
	"testing"
)

// No flipped bit changes what dunlin.json says: it could hide that the last run did not sync.
func TestADamagedMarkerIsRefused(t *testing.T) {
	dir := t.TempDir()
	m, err := newMarker("test")
	if err != nil {
		t.Fatal(err)
	}
	m.Store, m.Durability, m.JournalSeed, m.TablesFrame = true, OS.String(), 12345, 7
	whole, err := m.encode()
	if err != nil {
		t.Fatal(err)
	}
	read := func(b []byte) (marker, error) {
		if err := os.WriteFile(filepath.Join(dir, markerName), b, 0o600); err != nil {
			t.Fatal(err)
		}
		got, _, err := readMarker(dir)
		got.Checksum = 0
		return got, err
	}
	if got, err := read(bytes.ReplaceAll(whole, []byte("\n"), []byte("\r\n"))); err != nil || !reflect.DeepEqual(got, m) {
		t.Fatalf("with other line ends: %+v, %v", got, err)
	}
	for bit := range 8 * len(whole) {
		b := bytes.Clone(whole)
		b[bit/8] ^= 1 << (bit % 8)
		if got, err := read(b); err == nil && !reflect.DeepEqual(got, m) {
			t.Errorf("this is accepted: %s", b)
		}
	}
}
