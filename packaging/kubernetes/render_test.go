// Package kubernetes tests what the chart renders; no Kubernetes runs here.
// It is a module of its own, so that the product depends on neither Helm nor k8s.io/api.
package kubernetes

import (
	"os"
	"os/exec"
	"reflect"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	policy "k8s.io/api/policy/v1"
	rbac "k8s.io/api/rbac/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/json"
	"sigs.k8s.io/yaml"
)

// Flags of Helm.
const (
	image      = "--set=image=dunlin:1"
	everything = "--values=testdata/everything.yaml"
)

// manifest has the objects of one release. An object that was not rendered is zero.
type manifest struct {
	clients, peers core.Service
	budget         policy.PodDisruptionBudget
	account        core.ServiceAccount
	role           rbac.Role
	binding        rbac.RoleBinding
	set            apps.StatefulSet
	backup         batch.CronJob
	monitor        podMonitor
}

func (m *manifest) nodePod() core.PodTemplateSpec   { return m.set.Spec.Template }
func (m *manifest) backupPod() core.PodTemplateSpec { return m.backup.Spec.JobTemplate.Spec.Template }

func run(t *testing.T, program string, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v\n%s%s", cmd, err, out, &stderr)
	}
	return string(out)
}

func render(t *testing.T, release string, flags ...string) *manifest {
	t.Helper()
	return decode(t, run(t, "./helm", append([]string{"template", release, "./chart"}, flags...)...))
}

// decode is as strict as an API server: it refuses unknown and repeated fields, and a number in the place of a string.
func decode(t *testing.T, text string) *manifest {
	t.Helper()
	m := new(manifest)
	objects := map[string]any{
		"v1 Service":                               &m.clients,
		"v1 ServiceAccount":                        &m.account,
		"policy/v1 PodDisruptionBudget":            &m.budget,
		"rbac.authorization.k8s.io/v1 Role":        &m.role,
		"rbac.authorization.k8s.io/v1 RoleBinding": &m.binding,
		"apps/v1 StatefulSet":                      &m.set,
		"batch/v1 CronJob":                         &m.backup,
		"monitoring.coreos.com/v1 PodMonitor":      &m.monitor,
	}
	for document := range strings.SplitSeq(text, "\n---\n") {
		data, err := yaml.YAMLToJSONStrict([]byte(document))
		must(t, err)
		var kind meta.TypeMeta
		must(t, yaml.Unmarshal(data, &kind))
		object := objects[kind.APIVersion+" "+kind.Kind]
		if strings.Contains(document, "clusterIP: None") {
			object = &m.peers
		}
		if refused, err := json.UnmarshalStrict(data, object); err != nil || len(refused) > 0 {
			t.Fatalf("%v, %v in\n%s", err, refused, document)
		}
	}
	return m
}

// variables returns the environment of a pod's container.
func variables(t *testing.T, pod core.PodTemplateSpec) map[string]string {
	t.Helper()
	env := map[string]string{}
	for _, v := range pod.Spec.Containers[0].Env {
		if _, ok := env[v.Name]; ok {
			t.Errorf("%s is set twice", v.Name)
		}
		env[v.Name] = v.Value
		if v.ValueFrom != nil {
			env[v.Name] = v.ValueFrom.FieldRef.FieldPath
		}
	}
	return env
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	must(t, err)
	return string(text)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func equal[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}
