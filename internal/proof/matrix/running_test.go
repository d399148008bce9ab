package matrix

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/client"
)

// heldRows start before the fault, and their commands cannot end until the row lets them.
var heldRows = []row{
	{"kv watch", "running", watchRunning},
	{"changes", "running", changesRunning},
	{"status", "watch running", statusRunning},
	{"lock", "holder running", holderRunning},
	{"lock", "waiter running", waiterRunning},
	{"holder", "watch running", electionRunning},
	{"import", "running", importRunning},
	{"export", "running", exportRunning},
	{"bench", "running", benchRunning},
	{goClient, "running", func(x *cell) { loadWithClient(x, "running", x.meetFault) }},
}

// pacedRows start just before the fault, because only --rate keeps their commands from ending.
var pacedRows = []row{
	{"backup save", "running", backupRunning},
	{"restore", "running", restoreRunning},
}

// meetFault waits for the fault with a command that ends by itself. On a starved machine it may end first. That is no failure.
func (p *process) meetFault() {
	p.x.meetFault()
	if p.ended() {
		p.x.Log("the command has ended before the fault")
	}
}

func watchRunning(x *cell) {
	p := x.start("plain", "watched", "--count", "3")
	p.shows("old")
	x.meetFault()
	for _, value := range []string{"second", "third"} {
		x.put("plain", "watched", value)
		p.shows(value)
	}
	p.wait()
	x.equal("stdout", p.out(), "old\nsecond\nthird\n")
}

func statusRunning(x *cell) {
	p := x.start("--watch", "-o", "json")
	p.shows("\n")
	x.meetFault()
	before := strings.Count(p.out(), "\n")
	p.reaches("it shows the view of a healthy node", func(context.Context) error {
		lines := strings.Split(p.out(), "\n")
		if lines = lines[before : len(lines)-1]; len(lines) == 0 {
			return errors.New("it has printed nothing since the fault")
		}
		return x.checkStatus(lines[len(lines)-1])
	})
	p.interrupt()
	p.wait()
}

func (p *process) interrupt() { must(p.x.T, p.cmd.Process.Signal(os.Interrupt)) }

// The holder must renew twice. The first renewal may take effect although its answer is lost.
func holderRunning(x *cell) {
	p := x.start("strong", "held", lockTTL, "--", "sh", "-c", "echo held; read line; echo done")
	p.shows("held\n")
	first := x.object("strong", "held")
	if first == nil {
		x.Fatal("the command runs, but its lock is free")
	}
	x.meetFault()
	version := func() string {
		o := x.object("strong", "held")
		if o == nil || o.Fence != first.Fence {
			x.Fatal("the holder has lost the lock")
		}
		return o.ETag
	}
	for range 2 {
		before := version()
		p.reaches("it renews the lock", func(context.Context) error {
			if version() == before {
				return errors.New("the ETag is the same")
			}
			return nil
		})
	}
	must(x.T, p.stdin.Close())
	p.wait()
	x.equal("stdout", p.out(), "held\ndone\n")
	x.holds("strong", "held", absent)
}

func waiterRunning(x *cell) {
	x.batch([]client.Op{{Op: "put", Bucket: "strong", Key: "taken", Value: []byte("somebody")}})
	p := x.start("strong", "taken", lockTTL, "--", "echo", "mine")
	p.shows("waiting")
	x.meetFault()
	x.holds("strong", "taken", "somebody")
	x.equal("stdout while another holds the lock", p.out(), "")
	x.batch([]client.Op{{Op: "delete", Bucket: "strong", Key: "taken"}})
	p.wait()
	x.equal("stdout", p.out(), "mine\n")
	x.holds("strong", "taken", absent)
}

func electionRunning(x *cell) {
	p := x.start("strong", "leader", "--watch")
	p.shows("\n")
	x.meetFault()
	x.hold("leader", "ann")
	p.shows("ann\n")
	x.equal("stdout", p.out(), "\nann\n")
}

// hasWritten waits until the command has brought a bucket to at least so many keys.
func (p *process) hasWritten(bucket string, keys int) {
	p.x.Helper()
	p.reaches(fmt.Sprintf("%s has %d keys", bucket, keys), func(context.Context) error {
		if n := len(p.x.list(bucket)); n < keys {
			return fmt.Errorf("it has %d", n)
		}
		return nil
	})
}

func importRunning(x *cell) {
	p := x.start("piped", "-")
	_, err := p.stdin.Write(ndjson(many[:len(many)/2])) // each half fits into the pipe
	must(x.T, err)
	p.hasWritten("piped", 1)
	x.meetFault()
	_, err = p.stdin.Write(ndjson(many[len(many)/2:]))
	must(x.T, errors.Join(err, p.stdin.Close()))
	p.wait()
	x.sameRecords(x.list("piped"), many)
}

// A full pipe holds the export within its first page, so it asks for the second one after the fault.
func exportRunning(x *cell) {
	r, w, err := os.Pipe()
	must(x.T, err)
	defer r.Close()
	p := x.startTo(w, "long")
	must(x.T, w.Close())
	var out strings.Builder
	must(x.T, r.SetReadDeadline(time.Now().Add(*patience)))
	_, err = io.CopyN(&out, r, 1)
	must(x.T, err)
	x.meetFault()
	must(x.T, r.SetReadDeadline(time.Now().Add(*patience)))
	if _, err := io.Copy(&out, r); err != nil {
		x.Fatal("the command hangs:", err)
	}
	p.wait()
	x.sameRecords(x.parseRecords(out.String()), long)
}

func benchRunning(x *cell) {
	const bucket = "bench-running"
	p := x.start(benchArgs(bucket, "--rate=10", "--duration=1h")...)
	p.hasWritten(bucket, 3)
	x.meetFault()
	p.hasWritten(bucket, len(x.list(bucket))+30)
	p.interrupt()
	p.reportsBench()
}

func backupRunning(x *cell) {
	file := filepath.Join(x.TempDir(), "backup")
	p := x.start(file, "--bucket", strings.Join(slowBuckets, ","), "--rate", slowRate)
	p.reaches("it writes the backup", func(context.Context) error {
		if info, err := os.Stat(file + ".partial"); err == nil && info.Size() > 0 {
			return nil
		}
		_, err := os.Stat(file)
		return err
	})
	p.meetFault()
	p.wait()
	x.backupHas(file, len(slow))
}

func restoreRunning(x *cell) {
	p := x.start(x.path("slow.backup"), "--into", "restored-slowly", "--rate", slowRate)
	p.hasWritten("restored-slowly", 1)
	p.meetFault()
	p.wait()
	x.sameRecords(x.list("restored-slowly"), slow)
}
