package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/client"
)

const degradedWarning = "too few replicas answered"

// A bare PUT of any key succeeds in these outages, so the commands must write, too.
func TestCommandsWriteWithoutAMajorityOfPrimaries(t *testing.T) {
	heavy(t)
	for _, column := range []string{"two of five down", "small side: two of five"} {
		t.Run(column, func(t *testing.T) {
			t.Parallel() // it mostly waits
			c := startOutageCluster(t, outages[column])
			buckets, saved := []string{"siblings", "lww"}, filepath.Join(t.TempDir(), "saved.dunlin")
			for _, bucket := range buckets {
				c.command(0, "", "import", bucket, c.recordsFile("old", "saved"))
			}
			c.command(0, "", "backup", saved)
			c.beginOutage()
			for _, bucket := range buckets {
				c.putEachPlacement(bucket)
				file := c.recordsFile("new", "imported")
				c.command(0, degradedWarning, "import", bucket, file)
				c.command(0, "an earlier run has imported", "import", bucket, file)
				c.wantRecords(bucket, "new", "imported")
				c.command(0, degradedWarning, "import", bucket, c.recordsFile("old", "replaced"), "--existing", "replace")
				c.wantRecords(bucket, "old", "replaced")
				c.command(0, "", "restore", saved, "--bucket", bucket, "--existing", "replace", "--verify")
				c.wantRecords(bucket, "old", "saved")
				if c.reachable == 3 { // each key has a primary, which can show that the bucket is empty
					c.command(0, "no majority", "restore", saved, "--bucket", bucket, "--into", bucket+"2", "--verify")
					c.wantRecords(bucket+"2", "old", "saved")
				}
			}
			if c.reachable == 3 {
				c.command(1, "holds keys already", "restore", saved, "--bucket", "lww")
				c.benchWithoutItsProbe()
			}
		})
	}
}

// command runs the program against n1, and checks its exit code and a part of its stderr.
func (c *outageCluster) command(code int, says string, args ...string) {
	c.t.Helper()
	if got, stdout, stderr := run(c.t, []string{"DUNLIN_URL=" + c.url}, args...); got != code || !strings.Contains(stderr, says) {
		c.t.Errorf("dunlin %v exits with %d, want %d and %q:\n%s%s", args, got, code, says, stdout, stderr)
	}
}

func (c *outageCluster) putEachPlacement(bucket string) {
	for key, primaries := range c.placedKeys(bucket, "put") {
		warning := ""
		if len(primaries) < 2 {
			warning = degradedWarning
		}
		c.command(0, warning, "kv", "put", bucket, key, "first")
		c.command(0, "", "kv", "put", bucket, key, "second")
		c.wantValue(bucket, key, "second")
	}
}

// benchWithoutItsProbe gives bench all nodes, and a bucket in which no node can read the key that bench probes them with.
func (c *outageCluster) benchWithoutItsProbe() {
	bucket := "b"
	for i := 0; len(c.reachablePrimaries(bucket, "bench-probe")) > 1; i++ {
		bucket = fmt.Sprint("b", i)
	}
	args := []string{"bench", "--bucket", bucket, "--conflict", "lww", "--mix", "put=100", "--duration", "300ms", "--warmup", "0s"}
	for _, n := range c.Nodes {
		args = append(args, "--url", n.URL(""))
	}
	c.command(0, "is left out", args...)
}

const outageRecords = 100

func (c *outageCluster) recordsFile(prefix, value string) string {
	text, path := []byte("key,value\n"), filepath.Join(c.t.TempDir(), "records.csv")
	for i := range outageRecords {
		text = fmt.Appendf(text, "%s%d,%s\n", prefix, i, value)
	}
	if err := os.WriteFile(path, text, 0o600); err != nil {
		c.t.Fatal(err)
	}
	return path
}

func (c *outageCluster) wantRecords(bucket, prefix, value string) {
	c.t.Helper()
	for i := range outageRecords {
		c.wantValue(bucket, fmt.Sprint(prefix, i), value)
	}
}

func (c *outageCluster) wantValue(bucket, key, want string) {
	c.t.Helper()
	o, err := c.once.Bucket(bucket).Get(c.t.Context(), key, client.Read{})
	if err != nil || len(o.Siblings) != 1 || string(o.Siblings[0].Value) != want {
		c.t.Fatalf("%s/%s is %+v, %v; want %q", bucket, key, o, err, want)
	}
}
