package house

import (
	"bytes"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const module = "github.com/dunlindb/dunlin"

// owners are the only packages that may import a library, so that it can be replaced, and distrusted, in one place.
var owners = map[string][]string{
	"github.com/dgraph-io/badger":         {"internal/storage/index"},
	"github.com/hashicorp/memberlist":     {"internal/cluster", "internal/proof/gossipnet", "internal/dev/links"},
	"github.com/gorilla/mux":              {"api"},
	"github.com/vmihailenco/msgpack":      {"internal/wire"},
	"github.com/alecthomas/kong":          {"cmd/dunlin"},
	"github.com/vbauerster/mpb":           {"cmd/dunlin"},
	"github.com/KimMachineGun":            {"cmd/dunlin"},
	"github.com/vbauerster/cupwriter":     {"cmd/dunlin"},
	"github.com/HdrHistogram":             {"internal/proof/loadgen"},
	"github.com/wcharczuk/go-chart":       {"internal/proof/loadgen", "internal/proof/bench"},
	"github.com/minio":                    {"internal/command/backup/s3"},
	"go.yaml.in/yaml":                     {"api/openapi", "internal/config"},
	"github.com/prometheus/client_golang": {"api", "api/admin", "api/apitest", "coordinator", "hinted", "antientropy", "internal/reaper", "internal/kv/strong", "internal/kv/watch", "internal/kv/feed", "internal/storage", "internal/node"},
}

// pure packages know no network, no disk and no randomness of their own.
var pure = []string{"internal/cluster/epochs", "ring", "vclock", "internal/model/replica", "internal/model/quorum", "internal/model/staleness", "internal/model/session", "internal/model/crdt", "internal/cluster/paxos", "internal/wire", "internal/proof/checker"}

const (
	maxLines     = 600
	maxTestLines = 800
)

type source struct {
	pkg, file string
	imports   []string
	lines     int
	text      []byte
}

func (s source) test() bool { return strings.HasSuffix(s.file, "_test.go") }

// sources parses every Go file of the module.
func sources(t *testing.T) []source {
	t.Helper()
	root := filepath.Join("..", "..", "..")
	var out []source
	err := filepath.WalkDir(root, func(p string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && p != root && (strings.HasPrefix(d.Name(), ".") || d.Name() == "testdata") {
			return fs.SkipDir
		}
		if d.IsDir() || filepath.Ext(p) != ".go" {
			return nil
		}
		b, err := os.ReadFile(p)
		if err != nil {
			return err
		}
		f, err := parser.ParseFile(token.NewFileSet(), p, b, parser.ImportsOnly)
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(root, p)
		if err != nil {
			return err
		}
		s := source{pkg: path.Dir(filepath.ToSlash(rel)), file: filepath.ToSlash(rel), lines: bytes.Count(b, []byte("\n")), text: b}
		for _, i := range f.Imports {
			name, err := strconv.Unquote(i.Path.Value)
			if err != nil {
				return err
			}
			s.imports = append(s.imports, name)
		}
		out = append(out, s)
		return nil
	})
	if err != nil || len(out) < 50 {
		t.Fatalf("%d files: %v", len(out), err)
	}
	return out
}

// What ships knows nothing of what proves, but for the commands bench and torture.
func TestTheProductDoesNotKnowItsProof(t *testing.T) {
	const proof = "internal/proof/"
	for _, s := range sources(t) {
		if s.test() || strings.HasPrefix(s.pkg, proof) || s.pkg == "cmd/dunlin" {
			continue
		}
		for _, i := range s.imports {
			if strings.HasPrefix(i, module+"/"+proof) {
				t.Errorf("%s imports %s", s.file, i)
			}
		}
	}
}

func TestLibrariesHaveOneOwner(t *testing.T) {
	for _, s := range sources(t) {
		for _, i := range s.imports {
			for library, owner := range owners {
				if strings.HasPrefix(i, library) && !slices.Contains(owner, s.pkg) {
					t.Errorf("%s imports %s, which only %v may", s.file, i, owner)
				}
			}
		}
	}
}

func TestPurePackagesKnowNoWorld(t *testing.T) {
	for _, s := range sources(t) {
		if !slices.Contains(pure, s.pkg) || s.test() {
			continue
		}
		for _, i := range s.imports {
			if slices.Contains([]string{"os", "net", "math/rand", "math/rand/v2", "crypto/rand", "log", "log/slog", "context"}, i) {
				t.Errorf("%s imports %s", s.file, i)
			}
		}
		for _, call := range []string{"time.Now(", "time.Sleep(", "time.After(", "\tgo "} {
			if bytes.Contains(s.text, []byte(call)) {
				t.Errorf("%s: %q in a pure package", s.file, strings.TrimSpace(call))
			}
		}
	}
}

func TestFilesStayReadable(t *testing.T) {
	for _, s := range sources(t) {
		limit := maxLines
		if s.test() {
			limit = maxTestLines
		}
		if s.lines > limit {
			t.Errorf("%s has %d lines, at most %d: split it by what it does", s.file, s.lines, limit)
		}
	}
}
