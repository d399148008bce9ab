package kubernetes

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestManifestsAreUpToDate(t *testing.T) {
	dir := t.TempDir()
	run(t, "./generate", dir)
	for _, file := range []string{"dunlin.yaml", "backup.yaml"} {
		if read(t, file) != read(t, filepath.Join(dir, file)) {
			t.Errorf("%s differs from the chart; run make manifests", file)
		}
	}
}

// Users change the manifests with sed, and apply them in any namespace.
func TestScriptsFindTheirText(t *testing.T) {
	const placeholder = "image: registry.invalid/dunlin:VERSION"
	for file, texts := range map[string][]string{
		"dunlin.yaml": {placeholder, "replicas: 3", "storage: 10Gi", ": ScheduleAnyway", `- {name: DUNLIN_KUBERNETES, value: "on"}`},
		"backup.yaml": {placeholder, "s3://BUCKET/dunlin"},
	} {
		for _, text := range texts {
			equal(t, file+" has "+text, strings.Contains(read(t, file), text), true)
		}
		equal(t, file+" names a namespace", strings.Contains(read(t, file), "namespace:"), false)
	}
}

func TestReleasedSetUpgradesInPlace(t *testing.T) {
	old, now := decode(t, read(t, "testdata/dunlin-0.5.yaml")), decode(t, read(t, "dunlin.yaml"))
	equal(t, "the clients' service", now.clients, old.clients)
	equal(t, "the peers' service", now.peers, old.peers)
	equal(t, "the budget", now.budget, old.budget)
	equal(t, "the volumes", now.nodePod().Spec.Volumes, old.nodePod().Spec.Volumes)
	equal(t, "the cluster's name", variables(t, now.nodePod())["DUNLIN_CLUSTER"], "")

	// Users' patches name the container, and find a variable by its index.
	before, after := old.nodePod().Spec.Containers[0], now.nodePod().Spec.Containers[0]
	equal(t, "the container", after.Name, before.Name)
	equal(t, "the first variables", after.Env[:len(before.Env)], before.Env)

	old.set.Spec.Template = now.set.Spec.Template
	old.set.Spec.UpdateStrategy = now.set.Spec.UpdateStrategy
	old.set.Spec.MinReadySeconds = now.set.Spec.MinReadySeconds
	equal(t, "the set's immutable fields", now.set, old.set)
}
