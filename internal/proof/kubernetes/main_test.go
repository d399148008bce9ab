// Package kubernetes tests the chart and the manifests on a real Kubernetes, with kubectl and helm. DESIGN.md says how to run it.
package kubernetes

import (
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

const (
	packaging = "../../../packaging/kubernetes/"
	images    = "registry.invalid/dunlin:" // the tags "new" and "next" are this source, and "0.5" is that release
)

// clusterDir is the folder of the cluster in which this process runs.
var clusterDir = os.Getenv("KUBE_DIR")

// Outside a cluster, TestMain starts one, and runs the tests again inside. That cluster also ends if "go test" is killed.
func TestMain(m *testing.M) {
	log.SetFlags(0)
	if clusterDir == "" {
		dir := filepath.Join(os.TempDir(), fmt.Sprint("dunlin-kubernetes.", os.Getpid()))
		args := append([]string{"/usr/bin/setpriv", "--pdeathsig", "TERM", "./cluster", dir}, os.Args...)
		log.Fatalf("Kubernetes cannot run here: %s: %v.", args[0], syscall.Exec(args[0], args, os.Environ()))
	}
	if err := checkRoutes(); err != nil {
		log.Fatalf("The cluster may have a route out: %v.", err)
	}
	m.Run()
}

// checkRoutes returns an error unless all routes end at the cluster's bridge, its pods or the loopback device. It sends nothing.
func checkRoutes() error {
	table, err := exec.Command("ip", "route", "show", "table", "all").Output()
	if err != nil {
		return err
	}
	for route := range strings.Lines(string(table)) {
		words := strings.Fields(route)
		device := words[slices.Index(words, "dev")+1]
		inside := device == "lo" || device == "cni0" || strings.HasPrefix(device, "veth")
		if !inside || slices.Contains(words, "default") || slices.Contains(words, "via") {
			return fmt.Errorf("it has %q", strings.TrimSpace(route))
		}
	}
	return nil
}
