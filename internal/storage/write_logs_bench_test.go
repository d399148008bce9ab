package storage

import (
	"fmt"
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/vclock"
)

// BenchmarkLog mints values of 100 bytes, one a commit, with and without a log of changes.
func BenchmarkLog(b *testing.B) {
	for _, bucket := range []string{"plain", "b"} {
		b.Run(fmt.Sprint("logged=", bucket == "b"), func(b *testing.B) {
			s, _ := openTest(b, b.TempDir(), Options{Durability: OS, Partitions: 1024})
			startLog(b, s)
			w := vclock.Write{Value: make([]byte, 100), LastWriteWins: true}
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				n := i * 7919 % 20_000
				if _, _, err := s.Mint(b.Context(), replica.Key{Partition: n % 1024, Bucket: bucket, Key: fmt.Sprint("key-", n)}, w, nil); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
