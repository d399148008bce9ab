package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/dunlindb/dunlin/client"
)

// roomPatience is for how long a command waits without progress while the disks refuse deletes.
const roomPatience = 2 * time.Minute

// deleteAwaitingRoom repeats a delete of many keys while the disks are too full for it, since the nodes free the room of earlier deletes
// meanwhile. deleteRest gets the number of keys that are deleted already, and returns how many it has deleted.
func deleteAwaitingRoom(ctx context.Context, notes io.Writer, deleteRest func(before int64) (int64, error)) (deleted int64, err error) {
	var giveUp time.Time
	for {
		n, err := deleteRest(deleted)
		deleted += n
		if p, ok := errors.AsType[*client.Problem](err); !ok || p.Status != http.StatusInsufficientStorage {
			return deleted, err
		}
		switch {
		case giveUp.IsZero():
			fmt.Fprintln(notes, "note: the disks are too full for deletes; waiting until the nodes have freed the room of deleted keys")
			fallthrough
		case n > 0:
			giveUp = time.Now().Add(roomPatience)
		case time.Now().After(giveUp):
			return deleted, err
		}
		select {
		case <-ctx.Done():
			return deleted, err
		case <-time.After(time.Second):
		}
	}
}
