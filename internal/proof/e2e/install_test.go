package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"
)

// inRepository runs a command in the repository's root, and returns its output without the last newline.
func inRepository(t *testing.T, args ...string) string {
	t.Helper()
	out, err := docker(t, 15*time.Minute, args...)
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(out)
}

// headCommit returns the commit as dunlin version prints it.
func headCommit(t *testing.T) string {
	t.Helper()
	need(t, "history", exec.Command("git", "rev-parse", "HEAD").Run())
	return inRepository(t, "git", "rev-parse", "HEAD")[:12]
}

// TestInstallWithGo installs the latest commit, with this repository in place of the public one. Go refuses that if go.mod has
// a replace directive, or if the program embeds a file that a module's zip leaves out.
func TestInstallWithGo(t *testing.T) {
	heavy(t)
	commit, bin := headCommit(t), t.TempDir()
	inRepository(t, "env", "GOBIN="+bin, "GONOPROXY=github.com/dunlindb", "GOSUMDB=off", "GIT_ALLOW_PROTOCOL=file", "GIT_CONFIG_COUNT=1",
		"GIT_CONFIG_KEY_0=url.file://"+inRepository(t, "git", "rev-parse", "--show-toplevel")+".insteadOf", "GIT_CONFIG_VALUE_0=https://github.com/dunlindb/dunlin",
		"go", "install", "github.com/dunlindb/dunlin/cmd/dunlin@latest")
	// At a tag, Go records the tag in place of the commit.
	if got := inRepository(t, bin+"/dunlin", "version"); !strings.Contains(got, commit) && inRepository(t, "git", "tag", "--points-at", "HEAD") == "" {
		t.Errorf("%q lacks the commit %s", got, commit)
	}
}

func TestSourceArchiveHasTheCommit(t *testing.T) {
	commit := headCommit(t)
	if got := inRepository(t, "git", "archive", "HEAD", "internal/version/version.go"); !strings.Contains(got, `archived = "`+commit) {
		t.Errorf("the archive lacks the commit %s", commit)
	}
}

// TestPackage builds the release for this machine, boots a small Debian with systemd in a container without a network, and runs
// testdata/package.sh there.
func TestPackage(t *testing.T) {
	heavy(t)
	missing := errors.Join(installed("systemd-nspawn"), installed("mmdebstrap"), installed("make"), installed("npm"), installed("tsc"),
		exec.Command(python, "-c", "import build, setuptools, wheel").Run())
	if os.Geteuid() != 0 {
		missing = errors.New("only root can boot a container")
	}
	need(t, "systemd", missing)
	commit, root := headCommit(t), t.TempDir()
	inRepository(t, "tar", "-C", root, "-xf", inRepository(t, ".ci/debian-root"))
	inRepository(t, "make", "release", "PLATFORMS=linux/"+runtime.GOARCH, "DIST="+root+"/dist")
	checkPackagedChart(t, root+"/dist")
	inRepository(t, "cp", "internal/proof/e2e/testdata/package.sh", root)
	unit := `[Unit]
SuccessAction=exit-force
FailureAction=exit-force
[Service]
Type=oneshot
ExecStart=/bin/bash /package.sh ` + commit + `
StandardOutput=file:/package.log
`
	if err := os.WriteFile(root+"/etc/systemd/system/check.service", []byte(unit), 0o644); err != nil {
		t.Fatal(err)
	}
	_, err := docker(t, 15*time.Minute, "systemd-nspawn", "--quiet", "--directory", root, "--machine", fmt.Sprint("dunlin-e2e-", os.Getpid()),
		"--register=no", "--keep-unit", "--private-network", "--resolv-conf=delete", "--link-journal=no", "--console=passive", "--boot", "systemd.unit=check.service")
	log, _ := os.ReadFile(root + "/package.log") // the error above says why there is none
	if err != nil || !strings.HasSuffix(string(log), "all is well\n") {
		t.Fatalf("%v\n%s", err, log[max(0, len(log)-6000):])
	}
}

// checkPackagedChart gives Helm the chart, which the release packs without Helm.
func checkPackagedChart(t *testing.T, dist string) {
	t.Helper()
	const helm, image = "packaging/kubernetes/helm", "--set=image=dunlin:1"
	tarballs, _ := filepath.Glob(dist + "/dunlin_*.tar.gz")
	if len(tarballs) != 1 {
		t.Fatalf("tarballs: %q, want one", tarballs)
	}
	version := strings.Split(filepath.Base(tarballs[0]), "_")[1]
	chart := dist + "/dunlin-" + version + ".tgz"
	if got := inRepository(t, helm, "show", "chart", chart); strings.Count(got, version) != 2 {
		t.Errorf("version and appVersion must be %s:\n%s", version, got)
	}
	if inRepository(t, helm, "template", chart, image) != inRepository(t, helm, "template", "packaging/kubernetes/chart", image) {
		t.Error("the packaged chart renders other objects than its source")
	}
}

// TestShellsComplete loads each script into its shell. zsh completes only on a terminal, so a function stands in for its _describe.
func TestShellsComplete(t *testing.T) {
	heavy(t)
	const bash = `source <(dunlin completion bash); COMP_LINE=$1 COMP_POINT=${#1}; _dunlin dunlin; printf '%s\n' "${COMPREPLY[@]}"`
	const zsh = `compdef() { :; }; _describe() { print -l -- ${${(P)2}%%:*}; }; source <(dunlin completion zsh)
		words=("${(@s: :)1}"); CURRENT=$#words PREFIX=$words[-1]; _dunlin`
	const fish = `dunlin completion fish | source; complete -C $argv[2] | cut -f 1`
	for shell, script := range map[string]string{"bash": bash, "zsh": zsh, "fish": fish} {
		t.Run(shell, func(t *testing.T) {
			need(t, "shells", installed(shell))
			for line, want := range map[string]string{
				"dunlin ser": "serve", "dunlin kv pu": "put", "dunlin serve --dura": "--durability",
				"dunlin serve --durability ": "fsync\nos", "dunlin serve --log-level=w": "warn",
			} {
				args := []string{"env", "HOME=" + t.TempDir(), "PATH=" + filepath.Dir(binary) + ":" + os.Getenv("PATH"), shell, "-c", script, shell, line}
				if got := strings.TrimPrefix(inRepository(t, args...), "--log-level="); got != want {
					t.Errorf("%q: %q, want %q", line, got, want)
				}
			}
		})
	}
}
