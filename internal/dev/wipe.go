package dev

import (
	"errors"
	"fmt"
	"os"
)

// wipedSuffix marks the place beside a node's directory to which the laboratory moves that directory. The old data stays there until
// the node starts again. From then on the place is an empty directory, and the node starts with --replace.
const wipedSuffix = ".wiped"

// wipe takes the data directory of a stopped node away.
func (f *flock) wipe(name string) error {
	n, err := f.stoppedNode(name)
	if err != nil || !exists(n.Data) {
		return err
	}
	if err := os.RemoveAll(n.Data + wipedSuffix); err != nil {
		return err
	}
	if err := os.Rename(n.Data, n.Data+wipedSuffix); err != nil {
		return err
	}
	f.eventf("the laboratory has taken %s away", n.Data)
	return nil
}

// undoWipes gives the nodes their directories back that an earlier dev has wiped and not replaced. --replace would wait for an
// operator now, because two restarted members of three do not vote until the third has answered.
func (f *flock) undoWipes() error {
	for _, n := range f.nodes {
		if old, _ := os.ReadDir(n.Data + wipedSuffix); len(old) == 0 || exists(n.Data) {
			continue
		}
		if err := os.Rename(n.Data+wipedSuffix, n.Data); err != nil {
			return fmt.Errorf("--dir: %w", err)
		}
		f.eventf("%s has its wiped directory back, because no node has replaced it", n.Name)
	}
	return nil
}

// finishWipe deletes the data that a wipe has taken away. It reports whether the node was ever wiped.
func (n *node) finishWipe() (wiped bool, err error) {
	old := n.Data + wipedSuffix
	if !exists(old) {
		return false, nil
	}
	// With a new directory in place, undoWipes leaves half-deleted data alone.
	return true, errors.Join(os.MkdirAll(n.Data, 0o700), os.RemoveAll(old), os.Mkdir(old, 0o700))
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
