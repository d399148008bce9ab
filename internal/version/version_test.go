package version

import (
	"runtime/debug"
	"testing"
)

func TestEachKindOfBuild(t *testing.T) {
	const commit, other = "0123456789abcdef0123456789abcdef01234567", "fedcba9876543210fedcba9876543210fedcba98"
	build := func(module string, settings ...debug.BuildSetting) *debug.BuildInfo {
		return &debug.BuildInfo{Main: debug.Module{Version: module}, Settings: settings}
	}
	revision, modified := debug.BuildSetting{Key: "vcs.revision", Value: commit}, debug.BuildSetting{Key: "vcs.modified", Value: "true"}
	for _, c := range []struct {
		name             string
		build            *debug.BuildInfo
		linked, archived string
		want             string
	}{
		{name: "go build", build: build("v0.0.0-20260102030405-0123456789ab", revision), want: source + " 0123456789ab"},
		{name: "go build with changes", build: build("v0.0.0-20260102030405-0123456789ab+dirty", revision, modified), want: source + " 0123456789ab with local changes"},
		{name: "go build at a tag", build: build("v1.2.3+dirty", revision, modified), want: "1.2.3 0123456789ab with local changes"},
		{name: "go install of a commit", build: build("v0.0.0-20260102030405-0123456789ab"), want: source + " 0123456789ab"},
		{name: "go install of a commit after a tag", build: build("v1.2.4-0.20260102030405-0123456789ab"), want: source + " 0123456789ab"},
		{name: "go install of a tag", build: build("v1.2.3-rc.1"), want: "1.2.3-rc.1 (commit unknown)"},
		{name: "go run", build: build("(devel)"), archived: "$Format:%H$", want: source + " (commit unknown)"},
		{name: "no information", want: source + " (commit unknown)"},
		{name: "make with changes", build: build("(devel)"), linked: "0123456789ab-dirty", want: source + " 0123456789ab with local changes"},
		{name: "image", build: build("(devel)"), linked: commit, want: source + " 0123456789ab"},
		{name: "image with a commit that is none", build: build("(devel)"), linked: "main", want: source + " (commit unknown)"},
		{name: "archive in another repository", build: build("v9.0.0+dirty", revision, modified), archived: other, want: source + " fedcba987654"},
	} {
		if got := describe(c.build, c.linked, c.archived).String(); got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}
