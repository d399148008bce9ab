package register

import (
	"testing"
	"time"
)

func TestTheFloorOfBallots(t *testing.T) {
	year := func(y int) int64 { return time.Date(y, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli() }
	for _, wrong := range []int64{-1, 0, year(1999), year(2074), year(9999)} {
		if floor := floorAt(wrong); floor != 0 {
			t.Errorf("the clock %d gives the floor %d", wrong, floor)
		}
	}
	now := year(2027) + 1
	if floor := floorAt(now); floor <= floorAt(now-1) || floor%block != 0 {
		t.Errorf("the floor %d follows %d", floor, floorAt(now-1))
	}
	if highest := floorAt(year(2074) - 1); highest == 0 || highest > 1<<53-1<<49 {
		t.Errorf("the highest floor, %d, leaves no room below 2^53", highest)
	}
}
