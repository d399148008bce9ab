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

// floors says on which floor a package stands. A package imports only from lower floors, never a sibling.
var floors = map[string]int{
	"internal/wire":               0,
	"internal/proof/checker":      0, // pure: judges histories
	"internal/proof/dircopy":      0, // copies directories, whoever wrote them
	"internal/proof/tier":         0, // which tests are wanted
	"internal/proof/property":     1, // seeds rapid
	"internal/proof/poll":         0, // how tests wait
	"internal/proof/gossipnet":    0, // a network in memory
	"internal/certs":              0, // certificates and their files
	"client":                      0, // the public client: knows HTTP only
	"internal/proof/loadgen":      0, // measures any server, ours over HTTP
	"internal/version":            0,
	"internal/observe/events":     0,
	"internal/observe/vitals":     0,
	"internal/limits/budget":      0,
	"internal/freeze":             0,
	"internal/observe/logqueue":   0,
	"internal/dev/ailment":        0, // faults that tests and the laboratory put into a node
	"internal/proof/browser":      0, // in a module of its own
	"internal/proof/openapi":      0, // in a module of its own
	"internal/dev/fleet":          0, // runs processes
	"internal/command/supervise":  0, // runs a command under a lease
	"internal/storage/index":      0, // knows badger, and nothing of ours
	"ring":                        1,
	"vclock":                      1,
	"docs":                        0, // embeds the alert rules
	"internal/command/monitoring": 1,
	"internal/proof/grafana":      0, // in a module of its own
	"internal/limits/admission":   1,
	"internal/command/bulk":       1, // knows the cluster through client only
	"internal/observe/top":        1,
	"internal/command/stuck":      1, // knows the cluster through client only
	"internal/command/backup":     3,
	"internal/cluster/paxos":      1,
	"internal/model/staleness":    2, // pure: predicts
	"internal/model/session":      2, // pure: what a client has seen
	"internal/model/crdt":         2, // pure: values that merge by themselves
	"internal/model/register":     2, // pure: one key of a strong bucket
	"internal/model/recall":       2,
	"internal/model/replica":      2, // what replicas hold and say: the words of the floors above
	"internal/peer":               2, // what any protocol needs to call other nodes
	"internal/model/quorum":       2, // pure: r and w
	"internal/config":             3, // plain data
	"internal/proof/peernet":      3, // a network in memory, for the tests of protocols
	"internal/catalog/spread":     3,
	"internal/observe/survey":     3,
	"internal/health":             3,
	"internal/proof/testnet":      4, // for tests
	"internal/storage":            3,
	"internal/transport":          3,
	"internal/cluster":            3,
	"coordinator":                 4,
	"internal/catalog/buckets":    4,
	"internal/catalog/lastbackup": 4,
	"internal/observe/usage":      4,
	"internal/kv/undelivered":     4,
	"internal/catalog/lastdrop":   4,
	"internal/catalog/access":     4,
	"internal/kv/strong":          4,
	"hinted":                      4,
	"antientropy":                 4,
	"internal/reaper":             4,
	"internal/kv/watch":           4,
	"internal/node/lifecycle":     5,
	"internal/kv":                 5,
	"internal/kv/feed":            6,
	"api":                         7,
	"internal/node":               8,
	"internal/proof/workload":     8,  // knows HTTP only
	"internal/proof/testnode":     10, // for tests
	"internal/dev":                9,  // its laboratory builds nodes with other links
	"internal/proof/sim":          9,
	"internal/proof/torture":      10,
	"cmd/dunlin":                  11,
	"internal/proof/e2e":          11,
	"internal/proof/house":        11,
	"internal/proof/testlab":      10, // for tests
	"internal/proof/clients":      11,
	"internal/proof/matrix":       11,
	"internal/proof/bench":        11, // measures programs, is none of the product
	"internal/proof/bench/grpc":   11, // the same, in a module of its own
	"packaging/kubernetes":        11, // tests of the manifest, in a module of its own
}

// split packages have packages in their directory. These stand on the same floor and may import each other, but not
// the package above them.
var split = []string{"api", "internal/storage", "internal/cluster", "internal/dev", "internal/command/backup"}

// whole returns the split package that pkg is a part of, or pkg itself.
func whole(pkg string) string {
	if parent := path.Dir(pkg); slices.Contains(split, parent) {
		return parent
	}
	return pkg
}

// protocols know disk, network and members only through interfaces of their own.
var protocols = []string{"coordinator", "internal/catalog/buckets", "internal/catalog/access", "hinted", "antientropy", "internal/reaper", "internal/kv/strong"}

// adapted are the packages that a protocol must not import: internal/node connects them.
var adapted = []string{"internal/storage", "internal/transport", "internal/cluster"}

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

func TestPackagesImportOnlyLowerFloors(t *testing.T) {
	for _, s := range sources(t) {
		floor, ok := floors[whole(s.pkg)]
		if !ok {
			t.Errorf("%s: the package has no floor; give it one here", s.file)
			continue
		}
		for _, i := range s.imports {
			own, ours := strings.CutPrefix(i, module+"/")
			if !ours || own == s.pkg || own != whole(own) && whole(own) == whole(s.pkg) {
				continue
			}
			to := floors[whole(own)]
			if to >= floor && !s.test() {
				t.Errorf("%s (floor %d) imports %s (floor %d)", s.file, floor, own, to)
			}
			if slices.Contains(protocols, s.pkg) && slices.Contains(adapted, whole(own)) {
				t.Errorf("%s: a protocol imports %s; declare an interface instead", s.file, own)
			}
		}
	}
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
