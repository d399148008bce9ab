package house

import (
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const packageMap = "internal/PACKAGES.md"

// folder is one row of the map of packages.
type folder struct {
	floor  int
	inside string // the names of the folder's packages
}

var folderRow = regexp.MustCompile("(?m)^\\| (\\d+) \\| `([a-z/]+)` \\|[^|]+\\|([^|]*)\\|$")

// readFolders returns the rows of the map by path.
func readFolders(t *testing.T) map[string]folder {
	t.Helper()
	text, err := os.ReadFile("../../../" + packageMap)
	if err != nil {
		t.Fatal(err)
	}
	folders := map[string]folder{}
	for _, row := range folderRow.FindAllStringSubmatch(string(text), -1) {
		floor, err := strconv.Atoi(row[1])
		if err != nil {
			t.Fatal(err)
		}
		folders[row[2]] = folder{floor, strings.TrimSpace(row[3])}
	}
	return folders
}

// folderOf returns the folder of a package, and the next element of the package's path, if there is one.
func folderOf(pkg string) (dir, part string) {
	rest, internal := strings.CutPrefix(pkg, "internal/")
	dir, rest, _ = strings.Cut(rest, "/")
	part, _, _ = strings.Cut(rest, "/")
	if internal {
		dir = "internal/" + dir
	}
	return dir, part
}

// ownImports returns the packages of this module that a file imports.
func (s source) ownImports() (pkgs []string) {
	for _, i := range s.imports {
		if pkg, ours := strings.CutPrefix(i, module+"/"); ours {
			pkgs = append(pkgs, pkg)
		}
	}
	return pkgs
}

// within reports whether a package is one of dirs, or lies below one.
func within(pkg string, dirs []string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return strings.HasPrefix(pkg+"/", dir+"/") })
}

func TestTheMapNamesEveryPackage(t *testing.T) {
	found := map[string][]string{}
	for _, s := range sources(t) {
		if dir, part := folderOf(s.pkg); dir != "packaging" { // its Go files test the manifests
			found[dir] = append(found[dir], part)
		}
	}
	folders := readFolders(t)
	for dir, parts := range found {
		slices.Sort(parts)
		want := strings.TrimPrefix(strings.Join(slices.Compact(parts), ", "), ", ")
		if row, ok := folders[dir]; !ok {
			t.Errorf("%s has no floor; move it under the part that it serves, or give it a row in %s", dir, packageMap)
		} else if row.inside != want && dir != "internal/proof" {
			t.Errorf("%s lists %q inside %s, want %q", packageMap, row.inside, dir, want)
		}
	}
	for dir := range folders {
		if found[dir] == nil {
			t.Errorf("%s names %s, which has no package", packageMap, dir)
		}
	}
}

func TestPackagesImportOnlyLowerFloors(t *testing.T) {
	folders := readFolders(t)
	for _, s := range sources(t) {
		from, _ := folderOf(s.pkg)
		for _, pkg := range s.ownImports() {
			if to, _ := folderOf(pkg); !s.test() && to != from && folders[to].floor >= folders[from].floor {
				t.Errorf("%s (floor %d) imports %s (floor %d)", s.file, folders[from].floor, pkg, folders[to].floor)
			}
		}
	}
}

// A protocol knows disk, network and members only through interfaces of its own, and internal/node connects them.
func TestProtocolsDeclareWhatTheyNeed(t *testing.T) {
	protocols := []string{"coordinator", "hinted", "antientropy", "internal/reaper", "internal/kv", "internal/catalog"}
	adapted := []string{"internal/storage", "internal/transport", "internal/cluster"}
	for _, s := range sources(t) {
		for _, pkg := range s.ownImports() {
			if within(s.pkg, protocols) && within(pkg, adapted) {
				t.Errorf("%s: a protocol imports %s; declare an interface instead", s.file, pkg)
			}
		}
	}
}

// A judge must share no mistake with the product, a tool must work with any release, and the index must stay replaceable.
func TestIndependentPackagesImportNothingOfOurs(t *testing.T) {
	independent := []string{"internal/proof/checker", "internal/proof/loadgen", "internal/dev/fleet", "internal/storage/index"}
	for _, s := range sources(t) {
		if pkgs := s.ownImports(); within(s.pkg, independent) && !s.test() && len(pkgs) > 0 {
			t.Errorf("%s imports %v", s.file, pkgs)
		}
	}
}
