package kubernetes

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	policy "k8s.io/api/policy/v1"
)

// standIn replaces kubectl and sleep. It sends its command line to the test, which answers with an exit code and a text.
const standIn = `#!/bin/sh
case "$*" in *"-f -") input=" $(cat)" ;; esac
printf '%s\n' "${0##*/} $*$input" >&3
read -r code text <&4
printf '%b' "$text"
exit "$code"
`

// roll runs the script roll against the controller, and returns its output. The controller moves on while the script sleeps.
func (k *controller) roll(t *testing.T, args ...string) (string, error) {
	t.Helper()
	bin := t.TempDir()
	asked, ask, err1 := os.Pipe()
	answered, answer, err2 := os.Pipe()
	var out strings.Builder
	script := exec.CommandContext(t.Context(), "./roll", args...)
	script.Env, script.ExtraFiles = []string{"PATH=" + bin + ":" + os.Getenv("PATH")}, []*os.File{ask, answered}
	script.Stdout, script.Stderr = &out, &out
	if err := errors.Join(err1, err2, os.WriteFile(bin+"/kubectl", []byte(standIn), 0o755), os.Symlink("kubectl", bin+"/sleep"),
		script.Start(), ask.Close(), answered.Close()); err != nil {
		t.Fatal(err)
	}
	defer asked.Close()
	defer answer.Close()
	for lines := bufio.NewScanner(asked); lines.Scan(); {
		code := 0
		text, err := k.command(t, lines.Text())
		if err != nil {
			code, text = 1, err.Error()
		}
		fmt.Fprintln(answer, code, strings.NewReplacer(`\`, `\\`, "\n", `\n`).Replace(text))
	}
	err := script.Wait()
	return out.String(), err
}

// command answers one command of the script. One that it does not know fails the test.
func (k *controller) command(t *testing.T, line string) (string, error) {
	if text, ok := strings.CutPrefix(line, "sleep "); ok {
		d, err := time.ParseDuration(text + "s")
		k.pass(d)
		k.sync()
		return "", err
	}
	for path, value := range map[string]any{
		"metadata.namespace": "default", "metadata.generation": k.revision, "spec.replicas": k.replicas(),
		"spec.updateStrategy.type": k.set.Spec.UpdateStrategy.Type, "spec.template.spec.containers[0].image": k.container().Image,
		"status.observedGeneration": k.observed, "status.updateRevision": k.observed, "status.availableReplicas": k.available,
	} {
		if line == fmt.Sprintf("kubectl get statefulset/%s -o jsonpath={.%s}", k.set.Name, path) {
			return fmt.Sprint(value), nil
		}
	}
	list := ""
	for ordinal, p := range k.records {
		name := k.podName(ordinal)
		list += fmt.Sprintf("%s ready=%t\n", name, k.readySince(ordinal, 0))
		if args, ok := strings.CutPrefix(line, "kubectl exec "+name+" -- /dunlin "); ok {
			return k.dunlin(ordinal, strings.Fields(args)...)
		}
		command, input, _ := strings.Cut(line, " -f - ")
		switch command {
		case "kubectl get pod/" + name + " -o name":
			return "pod/" + name, nil
		case "kubectl get pod/" + name + " -o jsonpath={.metadata.labels.controller-revision-hash}":
			return strconv.Itoa(p.revision), nil
		case "kubectl create --raw /api/v1/namespaces/default/pods/" + name + "/eviction":
			var e policy.Eviction
			if err := json.Unmarshal([]byte(input), &e); err != nil || e.Name != name || e.GroupVersionKind() != policy.SchemeGroupVersion.WithKind("Eviction") {
				t.Errorf("%s is no eviction of %s: %v", input, name, err)
			}
			if !k.evict(ordinal) {
				return "", errors.New("the budget forbids the eviction")
			}
			return "", nil
		}
	}
	if line != "kubectl get pods -l app.kubernetes.io/name="+k.set.Spec.Selector.MatchLabels["app.kubernetes.io/name"] {
		t.Fatalf("this test does not know: %s", line)
	}
	return list, nil
}
