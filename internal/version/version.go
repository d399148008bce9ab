// Package version says which version and commit the program was built from.
//
// It must not know any other package of ours. It reads only what the build has put into the program, and owns no goroutine.
package version

import (
	"cmp"
	"regexp"
	"runtime/debug"
	"strings"
	"sync"
)

// source is the version of this source. packaging/release reads this line.
const source = "0.6.0-dev"

// archived is replaced with the commit by git archive; see .gitattributes.
const archived = "$Format:%H$"

// linked is what packaging/head-commit prints. make and the Dockerfile give it to the linker, because Go records no commit in a
// linked work tree or without git.
var linked string

// Unknown is the Commit of a build that has recorded none, such as one by go run.
const Unknown = "unknown"

// Info describes a build.
type Info struct {
	Version  string // a semantic version, without "v"
	Commit   string // 12 hexadecimal digits, or Unknown
	Modified bool   // the build saw changes that were not committed
}

// Get describes this program. It is safe for concurrent use.
var Get = sync.OnceValue(func() Info {
	build, _ := debug.ReadBuildInfo()
	return describe(build, linked, archived)
})

var (
	pseudoVersion = regexp.MustCompile(`[-.]\d{14}-([0-9a-f]{12})$`) // what Go calls a commit without a tag
	commitHash    = regexp.MustCompile(`^[0-9a-f]{7,}$`)
)

// describe prefers an archive's commit to the one that Go has recorded: an archive may be unpacked in another repository.
func describe(build *debug.BuildInfo, linked, archived string) Info {
	info := Info{Version: source, Commit: Unknown}
	for _, commit := range []string{linked, archived} {
		if commit, dirty := strings.CutSuffix(commit, "-dirty"); commitHash.MatchString(commit) {
			info.Commit, info.Modified = short(commit), dirty
			return info
		}
	}
	build = cmp.Or(build, &debug.BuildInfo{})
	module, _, _ := strings.Cut(build.Main.Version, "+")
	if m := pseudoVersion.FindStringSubmatch(module); m != nil {
		info.Commit = m[1]
	} else if tag, ok := strings.CutPrefix(module, "v"); ok {
		info.Version = tag
	}
	for _, s := range build.Settings {
		switch s.Key {
		case "vcs.revision":
			info.Commit = short(s.Value)
		case "vcs.modified":
			info.Modified = s.Value == "true"
		}
	}
	return info
}

func short(commit string) string { return commit[:min(len(commit), 12)] }

// String returns the version and the commit, for people.
func (i Info) String() string {
	switch {
	case i.Commit == Unknown:
		return i.Version + " (commit unknown)"
	case i.Modified:
		return i.Version + " " + i.Commit + " with local changes"
	}
	return i.Version + " " + i.Commit
}
