package e2e

import (
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/proof/torture"
)

// The latest release runs two regions with every kind of bucket, and writes a backup. East is upgraded node by node while clients
// of both regions write. Then all nodes are killed, and this program opens what the release left in west. At last it restores the
// backup into a new cluster.
func TestRegionsAndBackupOfTheLatestRelease(t *testing.T) {
	heavy(t)
	upgradeRegionsAndRestore(t, release(t, released))
}

// Release 0.4 writes data format 2, and its backup is restored into format 3.
func TestRegionsAndBackupOfTheFourthRelease(t *testing.T) {
	heavy(t)
	upgradeRegionsAndRestore(t, release(t, fourthRelease))
}

// Release 0.3 does not compress between regions, and the trailers of its backups have fewer fields.
func TestRegionsAndBackupOfTheThirdRelease(t *testing.T) {
	heavy(t)
	upgradeRegionsAndRestore(t, release(t, thirdRelease))
}

func upgradeRegionsAndRestore(t *testing.T, older string) {
	f := twoRegions(t, older)
	east, west := f.nodes[:3], f.nodes[3:]
	ofEast, ofWest := clientOf(t, east), clientOf(t, west)
	fillForBackup(t, f, ofEast)
	kept := newKeepsakes(t, f, f.nodes)
	file := filepath.Join(t.TempDir(), "backup")
	if out, err := exec.CommandContext(t.Context(), older, "backup", file, "--r", "all", "--url", east[0].url("")).CombinedOutput(); err != nil {
		t.Fatalf("the backup by the release: %v\n%s", err, out)
	}
	lastWrite := time.Now()
	awaitLag(t, west[0], "east", lastWrite)
	awaitLag(t, east[0], "west", lastWrite)
	held := map[string][]string{}
	for name := range backedUp {
		held[name] = holdings(t, ofEast.Bucket(name))
	}
	holdsAll := func(who string, c *client.Client) {
		for name := range backedUp {
			if diff := cmp.Diff(held[name], holdings(t, c.Bucket(name))); diff != "" {
				t.Errorf("%s, bucket %s: %.2000s", who, name, diff)
			}
		}
	}

	inEast, inWest := startResidents(t, "east", east), startResidents(t, "west", west)
	for _, p := range east {
		f.signal(p, syscall.SIGTERM)
		p.program = binary
		f.start(p)
		f.ready(p)
		inEast.work()
		inWest.work()
		kept.visit(t, f.nodes)
	}
	inEast.finish()
	inWest.finish()

	for _, p := range f.nodes {
		f.signal(p, syscall.SIGKILL)
		p.program = binary
	}
	f.start(f.nodes...)
	f.ready(f.nodes...)
	inEast.allAt(east[0])
	inWest.allAt(west[0])
	holdsAll("east", ofEast)
	holdsAll("west", ofWest)
	kept.visit(t, f.nodes)
	report(t, 0, torture.Deaths(f.text()))

	restored := clientOf(t, twoRegions(t, binary).nodes[:3])
	if code, stdout, stderr := run(t, nil, "restore", file, "--url", restored.Endpoints()[0]); code != 0 {
		t.Fatalf("exit code %d: %s%s", code, stdout, stderr)
	}
	holdsAll("the restored cluster", restored)
}

// twoRegions starts three nodes in east, and three in west.
func twoRegions(t *testing.T, program string) *flock {
	f := newFlock(t, 6)
	for i, p := range f.nodes {
		p.program = program
		p.set("DUNLIN_PARTITIONS", "8")
		p.set("DUNLIN_REGION", []string{"east", "west"}[i/3])
	}
	f.start(f.nodes...)
	f.ready(f.nodes...)
	return f
}
