package kubernetes

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// patience limits each command and each wait.
const patience = 5 * time.Minute

// A namespace belongs to one test, and enforces the Pod Security level "restricted".
type namespace struct {
	*testing.T
	id  string
	dir string // for the test's files; commands know it as $HOME
}

func newNamespace(t *testing.T) *namespace {
	n := &namespace{T: t, dir: t.TempDir()}
	n.id = fmt.Sprint(strings.ToLower(strings.NewReplacer("Test", "", "/", "-", "_", "-").Replace(t.Name())), "-", os.Getpid())
	n.sh("sed 's/namespace: default/namespace: %s/' $KUBE_DIR/kubeconfig >$KUBECONFIG", n.id)
	n.sh("kubectl create namespace %[1]s && kubectl label namespace %[1]s pod-security.kubernetes.io/enforce=restricted", n.id)
	t.Cleanup(func() {
		if t.Failed() {
			n.describe()
		}
		n.sh("kubectl delete namespace %s --wait=false", n.id)
	})
	return n
}

// try runs a line of bash, in which kubectl and helm use the namespace. It returns the standard output.
func (n *namespace) try(format string, args ...any) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	line := fmt.Sprintf(format, args...)
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, "bash", "-o", "pipefail", "-c", line)
	cmd.Env = append(os.Environ(), "HOME="+n.dir, "KUBECONFIG="+n.dir+"/kubeconfig")
	cmd.Stderr, cmd.WaitDelay = &stderr, 5*time.Second
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s%s", line, err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), err
}

// sh is try for a line that must succeed.
func (n *namespace) sh(format string, args ...any) string {
	n.Helper()
	out, err := n.try(format, args...)
	if err != nil {
		n.Fatal(err)
	}
	return out
}

// fails runs a line that must fail with the given message.
func (n *namespace) fails(line, message string) {
	n.Helper()
	if out, err := n.try("%s 2>&1", line); err == nil || !strings.Contains(out, message) {
		n.Fatalf("%s must fail with %q; it printed %q, with the error %v", line, message, out, err)
	}
}

// get returns a field of an object.
func (n *namespace) get(object, path string) string {
	n.Helper()
	return n.sh("kubectl get %s -o 'jsonpath={%s}'", object, path)
}

// expect checks a field of an object.
func (n *namespace) expect(object, path, want string) {
	n.Helper()
	if got := n.get(object, path); got != want {
		n.Fatalf("%s has %s = %q, want %q", object, path, got, want)
	}
}

// await checks a condition until it returns nil. The pace is slower than that of package poll, because kubectl is costly.
func (n *namespace) await(condition func() error) {
	n.Helper()
	end, tick := time.Now().Add(patience), time.Tick(time.Second)
	for err := condition(); err != nil; err = condition() {
		if (<-tick).After(end) {
			n.Fatalf("after %v: %v", patience, err)
		}
	}
}

// until repeats a line of bash until it succeeds.
func (n *namespace) until(format string, args ...any) {
	n.Helper()
	n.await(func() error {
		_, err := n.try(format, args...)
		return err
	})
}

// logOf returns a pattern for the log files of the pod that has this name now. They outlast the pod.
func (n *namespace) logOf(pod string) string {
	n.Helper()
	return filepath.Join(clusterDir, "logs", "*_"+n.get("pod/"+pod, ".metadata.uid"), "*", "*.log")
}

// fault runs a line now, and another when the returned function is first called, or else when the test ends.
func (n *namespace) fault(begin, end string) (mend func()) {
	n.Helper()
	mended := false
	mend = func() {
		if !mended {
			mended = true
			n.sh("%s", end)
		}
	}
	n.Cleanup(mend)
	n.sh("%s", begin)
	return mend
}

// drop discards the packets that match a rule of iptables.
func (n *namespace) drop(rule string) (mend func()) {
	n.Helper()
	return n.fault("iptables -w -I "+rule+" -j DROP", "iptables -w -D "+rule+" -j DROP")
}

func (n *namespace) describe() {
	out, err := n.try(`kubectl get nodes,pods,pvc -o wide; kubectl events | tail -n 40
		ls -tr $KUBE_DIR/logs/%s_*/*/*.log | tail -n 8 | xargs -r tail -n 25 | sed 's,^.*Z stderr F ,,'`, n.id)
	if err != nil {
		out = err.Error()
	}
	n.Log("pods, events and logs:\n" + out)
}
