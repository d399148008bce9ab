package kubernetes

import (
	"slices"
	"strings"
	"testing"

	core "k8s.io/api/core/v1"
	rbac "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/validation"
)

// The names are pinned, because a release with another name would not find its volumes.
func TestAnyReleaseName(t *testing.T) {
	a := func(n int) string { return strings.Repeat("a", n) }
	for release, name := range map[string]string{
		"dunlin":        "dunlin",
		"my-dunlin-2":   "my-dunlin-2",
		"true":          "true-dunlin",
		"a-b":           "a-b-dunlin",
		"a.b":           "a-b-dunlin-d5157318",
		"123":           "d123-dunlin-a1d4de21",
		"dunlin-peers":  "dunlin-peers-fc5c8f34",
		"dunlin-backup": "dunlin-backup-073997fa",
		a(38):           a(38) + "-dunlin",
		a(39):           a(36) + "-bd9765b5",
		a(53):           a(36) + "-b3037c31",
	} {
		t.Run(release, func(t *testing.T) {
			m := render(t, release, everything)
			equal(t, "name", m.set.Name, name)
			equal(t, "errors in the service's name", validation.IsDNS1035Label(m.peers.Name), nil)
			equal(t, "the CronJob's name fits", len(m.backup.Name) <= 52, true)
			if name != "dunlin" {
				equal(t, "cluster", variables(t, m.nodePod())["DUNLIN_CLUSTER"], name)
			}
			checkNames(t, m)
			checkSelectors(t, m)
		})
	}
}

// A name or a selector that matches nothing decodes well, and then does nothing.
func checkNames(t *testing.T, m *manifest) {
	name, pod := m.set.Name, m.nodePod().Spec
	for _, got := range []string{m.clients.Name, m.budget.Name, m.account.Name, m.role.Name, m.binding.Name, m.monitor.Name} {
		equal(t, "an object's name", got, name)
	}
	equal(t, "the CronJob", m.backup.Name, name+"-backup")
	equal(t, "serviceName", m.set.Spec.ServiceName, m.peers.Name)
	equal(t, "the pods' account", pod.ServiceAccountName, name)
	equal(t, "subjects", m.binding.Subjects, []rbac.Subject{{Kind: "ServiceAccount", Name: name}})
	equal(t, "the bound role", m.binding.RoleRef.Name, name)
	equal(t, "rights", m.role.Rules, []rbac.PolicyRule{
		{APIGroups: []string{"apps"}, Resources: []string{"statefulsets"}, ResourceNames: []string{name}, Verbs: []string{"get"}},
	})
	seeds := strings.NewReplacer("S", name, "P", m.peers.Name).Replace("S-0@S-0.P:8200,S-1@S-1.P:8200,S-2@S-2.P:8200,P:8200")
	equal(t, "seeds", variables(t, m.nodePod())["DUNLIN_SEEDS"], seeds)
	for _, p := range slices.Concat(m.clients.Spec.Ports, m.peers.Spec.Ports) {
		if !slices.Contains(pod.Containers[0].Ports, core.ContainerPort{Name: p.TargetPort.StrVal, ContainerPort: p.Port, Protocol: p.Protocol}) {
			t.Errorf("the container has no port %s", &p.TargetPort)
		}
	}
}

func checkSelectors(t *testing.T, m *manifest) {
	selectors := map[string]labels.Set{
		"set":     m.set.Spec.Selector.MatchLabels,
		"budget":  m.budget.Spec.Selector.MatchLabels,
		"monitor": m.monitor.Spec.Selector.MatchLabels,
		"clients": m.clients.Spec.Selector,
		"peers":   m.peers.Spec.Selector,
	}
	for _, spread := range m.nodePod().Spec.TopologySpreadConstraints {
		selectors[spread.TopologyKey] = spread.LabelSelector.MatchLabels
	}
	for owner, s := range selectors {
		equal(t, owner+" selects by the name", s["app.kubernetes.io/name"], m.set.Name)
		equal(t, owner+" selects the nodes", s.AsSelector().Matches(labels.Set(m.nodePod().Labels)), true)
		equal(t, owner+" selects the backup", s.AsSelector().Matches(labels.Set(m.backupPod().Labels)), false)
	}
}
