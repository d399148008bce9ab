// Package kubernetes tests dunlin.yaml and backup.yaml. It is a module of its own, so that the product does not depend on k8s.io/api.
//
// No Kubernetes runs here. The manifest is decoded as an API server would decode it, and Docker containers stand in for its pods.
package kubernetes

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	policy "k8s.io/api/policy/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer/json"
	"k8s.io/apimachinery/pkg/util/intstr"
)

type manifest struct {
	clients, peers *core.Service
	budget         *policy.PodDisruptionBudget
	set            *apps.StatefulSet
}

// strictDecoder refuses unknown kinds, unknown fields and repeated fields.
func strictDecoder() runtime.Decoder {
	scheme := runtime.NewScheme()
	scheme.AddKnownTypes(core.SchemeGroupVersion, &core.Service{})
	scheme.AddKnownTypes(apps.SchemeGroupVersion, &apps.StatefulSet{})
	scheme.AddKnownTypes(policy.SchemeGroupVersion, &policy.PodDisruptionBudget{})
	scheme.AddKnownTypes(batch.SchemeGroupVersion, &batch.CronJob{})
	return json.NewSerializerWithOptions(json.DefaultMetaFactory, scheme, scheme, json.SerializerOptions{Yaml: true, Strict: true})
}

func decode(text string) (m manifest, err error) {
	strict := strictDecoder()
	for document := range strings.SplitSeq(text, "\n---\n") {
		object, _, err := strict.Decode([]byte(document), nil, nil)
		if err != nil {
			return m, err
		}
		switch o := object.(type) {
		case *apps.StatefulSet:
			m.set = o
		case *policy.PodDisruptionBudget:
			m.budget = o
		case *core.Service:
			if o.Spec.ClusterIP == core.ClusterIPNone {
				m.peers = o
			} else {
				m.clients = o
			}
		}
	}
	if m.clients == nil || m.peers == nil || m.budget == nil || m.set == nil {
		return m, fmt.Errorf("an object is missing: %+v", m)
	}
	return m, nil
}

func load(t *testing.T) (manifest, string) {
	t.Helper()
	text, err := os.ReadFile("dunlin.yaml")
	if err != nil {
		t.Fatal(err)
	}
	m, err := decode(string(text))
	if err != nil {
		t.Fatal(err)
	}
	return m, string(text)
}

func (m manifest) container() core.Container { return m.set.Spec.Template.Spec.Containers[0] }

// port returns the number of a port of the container, or 0.
func (m manifest) port(p intstr.IntOrString) int {
	for _, have := range m.container().Ports {
		if have.Name == p.StrVal || have.ContainerPort == p.IntVal {
			return int(have.ContainerPort)
		}
	}
	return 0
}

func TestDecodingIsStrict(t *testing.T) {
	_, text := load(t)
	for right, wrong := range map[string]string{
		"readinessProbe:":     "readynessProbe:",
		"serviceName:":        "servicename:",
		"minReadySeconds: 10": "replicas: 3",
		"maxSkew: 1":          "maxSkew: one",
		"policy/v1":           "policy/v1beta1",
	} {
		if _, err := decode(strings.Replace(text, right, wrong, 1)); err == nil {
			t.Errorf("%q in place of %q is accepted", wrong, right)
		}
	}
}

// A selector or a name that matches nothing decodes well, and then does nothing.
func TestObjectsReferToEachOther(t *testing.T) {
	m, _ := load(t)
	template := m.set.Spec.Template
	selectors := map[string]*meta.LabelSelector{"the set": m.set.Spec.Selector, "the budget": m.budget.Spec.Selector}
	for _, spread := range template.Spec.TopologySpreadConstraints {
		selectors[spread.TopologyKey] = spread.LabelSelector
	}
	if selectors[core.LabelTopologyZone] == nil {
		t.Error("pods are not spread over zones")
	}
	for _, service := range []*core.Service{m.clients, m.peers} {
		selectors["service "+service.Name] = &meta.LabelSelector{MatchLabels: service.Spec.Selector}
		for _, p := range service.Spec.Ports {
			if m.port(p.TargetPort) == 0 {
				t.Errorf("service %s: the container has no port %s", service.Name, &p.TargetPort)
			}
		}
	}
	for owner, s := range selectors {
		if selector, err := meta.LabelSelectorAsSelector(s); err != nil || selector.Empty() || !selector.Matches(labels.Set(template.Labels)) {
			t.Errorf("%s does not select the pods: %v, %v", owner, s, err)
		}
	}
	if m.set.Spec.ServiceName != m.peers.Name {
		t.Errorf("serviceName %q is not the headless service", m.set.Spec.ServiceName)
	}
	for _, mount := range m.container().VolumeMounts {
		if !slices.ContainsFunc(template.Spec.Volumes, func(v core.Volume) bool { return v.Name == mount.Name }) &&
			!slices.ContainsFunc(m.set.Spec.VolumeClaimTemplates, func(c core.PersistentVolumeClaim) bool { return c.Name == mount.Name }) {
			t.Errorf("there is no volume %s", mount.Name)
		}
	}
	if got := m.budget.Spec.MaxUnavailable; got == nil || got.IntValue() != 1 {
		t.Errorf("the budget lets %v pods go; a quorum of three replicas survives only one", got)
	}
}
