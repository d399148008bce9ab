package main

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/client"
)

func TestDeletesWaitForRoomWhileTheyMakeProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		full := &client.Problem{Status: 507}
		var notes strings.Builder
		deleted, err := deleteAwaitingRoom(t.Context(), &notes, func(before int64) (int64, error) {
			if time.Sleep(time.Minute); before == 10 {
				return 5, nil
			}
			return 1, full
		})
		if deleted != 15 || err != nil || strings.Count(notes.String(), "note: ") != 1 {
			t.Errorf("%d keys, %v, %q", deleted, err, &notes)
		}
		for refusal, wait := range map[error]time.Duration{full: roomPatience, &client.Problem{Status: 503}: 0} {
			begin := time.Now()
			_, err = deleteAwaitingRoom(t.Context(), &notes, func(int64) (int64, error) { return 0, refusal })
			if !errors.Is(err, refusal) || time.Since(begin).Round(time.Minute) != wait {
				t.Errorf("%v after %v", err, time.Since(begin))
			}
		}
	})
}
