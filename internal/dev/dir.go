package dev

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

const (
	markerFile = "dunlin-dev.json" // marks a directory that this package made
	lockFile   = "dev.lock"        // locked during a run; holds its pid until a clean end
)

// marker is the content of the marker file.
type marker struct {
	Format   int      `json:"format"`
	Nodes    int      `json:"nodes"`
	Founders int      `json:"founders,omitempty"` // how many nodes founded the cluster; 0: all
	Regions  []string `json:"regions,omitempty"`  // in the order of --regions
}

// directory is the directory of a dev cluster, locked against a second dev.
type directory struct {
	path    string
	lock    *os.File
	mark    marker
	unclean bool // the previous run was killed
}

// openDir creates dir if needed and locks it. The cluster keeps its size if nodes is 0, and its regions if those are nil.
// It refuses a directory that this package did not make, and deletes nothing.
func openDir(dir string, nodes int, regions []string, fresh bool) (*directory, error) {
	if err := checkDir(dir); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, fmt.Errorf("--dir: %w; give a directory that can be written", err)
	}
	lock, err := os.OpenFile(filepath.Join(dir, lockFile), os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, fmt.Errorf("--dir: %w; give a directory that can be written", err)
	}
	text := make([]byte, 32)
	n, _ := lock.Read(text) // an empty file is read as none
	pid := strings.TrimSpace(string(text[:n]))
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		_ = lock.Close()
		return nil, fmt.Errorf("--dir: a dunlin dev (pid %s) runs in %s; stop it, or give another --dir and --port-base", cmp.Or(pid, "-"), dir)
	}
	d := &directory{path: dir, lock: lock, unclean: pid != ""}
	if err := d.claim(nodes, regions, fresh); err != nil {
		_ = lock.Close()
		return nil, err
	}
	return d, nil
}

// checkDir refuses a directory with foreign content.
func checkDir(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("--dir: %w; give a directory that can be written", err)
	}
	foreign := false
	for _, e := range entries {
		if e.Name() == markerFile {
			return nil
		}
		foreign = foreign || e.Name() != lockFile
	}
	if foreign {
		return fmt.Errorf("--dir: %s is not empty and was not made by dunlin dev; give another directory", dir)
	}
	return nil
}

// claim checks that the cluster in the directory can have these nodes and regions, and writes the pid. The caller holds the lock.
func (d *directory) claim(nodes int, regions []string, fresh bool) (err error) {
	if d.mark, err = newMarker(nodes, regions); err != nil {
		return err
	}
	text, err := os.ReadFile(filepath.Join(d.path, markerFile))
	if errors.Is(err, os.ErrNotExist) {
		return d.writePid()
	}
	var mark marker
	if err == nil {
		err = json.Unmarshal(text, &mark)
	}
	if err != nil || mark.Format != 1 {
		return fmt.Errorf("--dir: %s is not a readable marker file of dunlin dev; give another directory", filepath.Join(d.path, markerFile))
	}
	if fresh {
		return d.writePid()
	}
	if err := mark.checkRegions(d.path, regions); err != nil {
		return err
	}
	nodes = cmp.Or(nodes, mark.Nodes)
	if nodes < mark.Nodes {
		return fmt.Errorf("--nodes: the cluster in %s has %d nodes, and a lower number removes none of them; use --nodes %d or more, or --fresh to start over (deletes its data)", d.path, mark.Nodes, mark.Nodes)
	}
	d.mark = marker{Format: 1, Nodes: nodes, Founders: cmp.Or(mark.Founders, mark.Nodes), Regions: mark.Regions}
	return d.writePid()
}

func (d *directory) writePid() error {
	err := d.lock.Truncate(0)
	if err == nil {
		_, err = d.lock.WriteAt([]byte(strconv.Itoa(os.Getpid())+"\n"), 0)
	}
	if err != nil {
		return fmt.Errorf("--dir: %w; give a directory that can be written", err)
	}
	return nil
}

// found marks the directory as a cluster; with fresh it first deletes the previous one.
func (d *directory) found(fresh bool) error {
	if fresh {
		if err := d.wipe(); err != nil {
			return err
		}
	}
	text, err := json.Marshal(d.mark)
	if err == nil {
		err = os.WriteFile(filepath.Join(d.path, markerFile), append(text, '\n'), 0o644)
	}
	if err != nil {
		return fmt.Errorf("--dir: %w", err)
	}
	return nil
}

// wipe deletes the nodes' directories and logs. It deletes the marker last, so that an interrupted wipe can be repeated.
func (d *directory) wipe() error {
	for i := 1; i <= maxNodes; i++ {
		name := filepath.Join(d.path, "n"+strconv.Itoa(i))
		if err := errors.Join(os.RemoveAll(name), os.RemoveAll(name+".log"), os.RemoveAll(name+wipedSuffix)); err != nil {
			return fmt.Errorf("--fresh: %w", err)
		}
	}
	if err := os.RemoveAll(filepath.Join(d.path, markerFile)); err != nil {
		return fmt.Errorf("--fresh: %w", err)
	}
	return nil
}

// close records a clean end and releases the lock.
func (d *directory) close() {
	_ = d.lock.Truncate(0)
	_ = d.lock.Close()
}
