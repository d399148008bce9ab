package main

import (
	"bytes"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/catalog/access"
	"github.com/dunlindb/dunlin/internal/config"
	"github.com/dunlindb/dunlin/internal/proof/testnode"
)

// command runs dunlin in this process. It checks the exit code, and that stdout or stderr has a text. It returns stdout.
func command(t *testing.T, stdin, args string, code int, text string) string {
	t.Helper()
	var out, said bytes.Buffer
	got := run(t.Context(), strings.Fields(args), &streams{in: strings.NewReader(stdin), out: &out, err: &said})
	if got != code || !strings.Contains(out.String()+said.String(), text) {
		t.Fatalf("%s: exit code %d, want %d and %q:\n%.500q\n%s", args, got, code, text, &out, &said)
	}
	return out.String()
}

func TestBackupAndRestoreFollowTheirAdvice(t *testing.T) {
	t.Setenv("DUNLIN_URL", testnode.Start(t).Endpoints()[0])
	path := filepath.Join(t.TempDir(), "b.dunlin")
	command(t, "key,value\na,1\nb,2\n", "import people -", 0, "2 records")
	command(t, "", "backup "+path, 0, "2 keys, 1 bucket, 0 users, 2 B of values in")
	command(t, "", "backup verify "+path, 0, "bucket people\n")
	command(t, "", "restore "+path, 1, "give --into NAME, or --existing keep or replace")
	command(t, "", "restore "+path+" --into copy", 0, "2 keys restored in 1 bucket")
	command(t, "", "restore "+path+" --existing keep", 0, "2 kept")

	piped := command(t, "", "backup - --bucket people", 0, "2 keys")
	cut := piped[:len(piped)-1]
	command(t, cut, "restore - --into cut", 1, "part 3 is cut off or missing: the backup is incomplete; the parts before it hold 2 keys; dunlin restore --damaged skip")
	command(t, "", "export cut", 0, "no keys were found")
	command(t, cut, "restore - --into cut --damaged skip", 1, "2 keys restored")
	command(t, "key,value\n", "restore -", 1, "no backup")

	command(t, "", "backup "+path+"2 --bucket typo", 1, `no bucket "typo"`)
	if entries, _ := os.ReadDir(filepath.Dir(path)); len(entries) != 1 {
		t.Errorf("a refused backup leaves %v", entries)
	}
}

func TestBackupToS3(t *testing.T) {
	store := httptest.NewServer(gofakes3.New(s3mem.New(), gofakes3.WithAutoBucket(true)).Server())
	defer store.Close()
	for name, value := range map[string]string{
		"DUNLIN_URL": testnode.Start(t).Endpoints()[0], "DUNLIN_S3_ENDPOINT": store.URL,
		"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_REGION": "",
	} {
		t.Setenv(name, value)
	}
	command(t, "", "kv put people a 1", 0, "")
	command(t, "", "backup s3://backups/2026-12-20", 0, "every checksum holds")
	command(t, "", "backup verify s3://backups/2026-12-20", 0, "1 key, 1 bucket")
	command(t, "", "restore s3://backups/2026-12-20 --into copy", 0, "1 key restored")
	command(t, "", "restore s3://backups/other", 1, "there is no backup")
}

func TestRestoredUsersKeepTheirTokens(t *testing.T) {
	const secret = "a secret of some length"
	node := func() string {
		url := testnode.Start(t, func(c *config.Config) { c.Secret, c.Access = secret, "required" }).Endpoints()[0]
		return " --url " + url + " --token "
	}
	from, to, operator := node(), node(), access.OperatorCredential(secret, time.Now())
	token := strings.TrimSpace(command(t, "", "user add shop --write orders --expires 1h"+from+operator, 0, "dnl_"))
	revoked := strings.TrimSpace(command(t, "", "user token shop"+from+operator, 0, "dnl_"))
	command(t, "", "user revoke shop "+revoked+from+operator, 0, "")
	command(t, "", "kv put orders k v"+from+token, 0, "")
	command(t, "", "backup - --partial"+from+token, 0, "only the buckets that the token may read")
	saved := command(t, "", "backup -"+from+operator, 0, "1 key, 1 bucket, 1 user")

	command(t, saved, "restore -"+to+operator, 0, "0 users")
	command(t, "", "kv get orders k"+to+token, 1, "401")
	command(t, saved, "restore - --existing keep --users"+to+operator, 0, "1 user;")
	command(t, "", "kv get orders k"+to+token, 0, "v")
	command(t, "", "kv get other k"+to+token, 1, "403")
	command(t, "", "kv get orders k"+to+revoked, 1, "401")
	command(t, "", "user revoke shop"+to+operator, 0, "")
	command(t, saved, "restore - --existing keep --users"+to+operator, 0, "user shop exists")
	command(t, "", "kv get orders k"+to+token, 1, "401")
}

func TestBucketsAreListedSetAndDropped(t *testing.T) {
	c := testnode.Start(t)
	t.Setenv("DUNLIN_URL", c.Endpoints()[0])
	command(t, "", "bucket set b conflict=lww ttl=24h w=1 session=true", 0, `"conflict":"lww"`)
	command(t, "", "bucket set b w=", 0, `"w":"quorum"`)
	command(t, "", "bucket set b lww", 1, "name=value")
	command(t, "", "bucket ls", 0, "session=true ttl=24h0m0s")
	command(t, "key,value\na,1\nb,2\n", "import b -", 0, "")
	command(t, "", "bucket set b max_size=10", 0, `"max_size":"10B"`)
	command(t, "", "bucket ls --usage", 0, "10B (full)")
	command(t, "no\n", "bucket rm b", 1, "bucket b has 2 keys")
	command(t, "yes\n", "bucket rm b --keep-properties", 0, "2 keys deleted")
	command(t, "", "bucket show b", 0, `"conflict":"lww"`)
	command(t, "", "bucket rm b --yes", 0, "0 keys deleted")
	command(t, "", "bucket show b", 0, `"conflict":"siblings"`)

	command(t, "", "bucket set unused ttl=1h", 0, "")
	command(t, "", "bucket rm unused --yes", 0, "")
	if names, err := c.Buckets(t.Context()); err != nil || strings.Contains(fmt.Sprint(names), "unused") {
		t.Errorf("%v, %v", names, err)
	}
	if _, err := c.Bucket("b").Get(t.Context(), "a", client.Read{}); err == nil {
		t.Error("a key is left")
	}
}
