package storage

import (
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/proof/poll"
)

func TestAnEmptiedPartitionIsMarkedAndTakesNoSpace(t *testing.T) {
	path := t.TempDir()
	s, d := openTest(t, path, Options{Partitions: 8})
	stock(t, s, 2, 5)
	stock(t, s, 3, 5)
	if err := s.Empty(t.Context(), []int{2}); err != nil {
		t.Fatal(err)
	}
	closeTest(t, s, d)
	s, d = openTest(t, path, Options{Partitions: 8})
	defer closeTest(t, s, d)
	poll.Eventually(t, 20*time.Second, "the drop and the count", func() bool { return !s.Holds(2) && s.Space().Partitions != nil })
	if mark, _ := s.Marks(2); mark != replica.MarkFilling {
		t.Errorf("mark %v", mark)
	}
	if space := s.Space(); space.Partitions[2] != 0 || space.Partitions[3] == 0 {
		t.Errorf("%+v", space)
	}
}
