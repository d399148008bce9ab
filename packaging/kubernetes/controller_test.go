package kubernetes

import (
	"fmt"
	"time"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	policy "k8s.io/api/policy/v1"
)

// machines run the pods of a controller.
type machines interface {
	start(ordinal int)
	stop(ordinal int)
	readyFor(ordinal int) (d time.Duration, ready bool)
	dunlin(ordinal int, args ...string) (string, error) // runs the program in the pod
	pass(time.Duration)
}

// controller follows the rules of the StatefulSet controller of Kubernetes 1.30, with its default feature gates, and those of the
// eviction API.
type controller struct {
	manifest
	machines
	revision        int // of the template
	observed        int // the revision at the last sync
	available       int // pods, at the last sync
	records         map[int]*podRecord
	registry, cache map[string]string // builds by image name: pushed, and pulled by the machines
}

type podRecord struct {
	revision    int
	build       string
	terminating bool
}

func newController(m manifest, on machines) *controller {
	return &controller{manifest: m, machines: on, records: map[int]*podRecord{}, registry: map[string]string{}, cache: map[string]string{}}
}

func (k *controller) replicas() int { return int(*k.set.Spec.Replicas) }

func (k *controller) podName(ordinal int) string { return fmt.Sprint(k.set.Name, "-", ordinal) }

// setImage is kubectl set image. The same name changes nothing, whatever was pushed under it.
func (k *controller) setImage(name string) {
	if container := &k.set.Spec.Template.Spec.Containers[0]; container.Image != name {
		container.Image = name
		k.revision++
	}
}

// readySince reports whether a pod exists, and has been ready for d.
func (k *controller) readySince(ordinal int, d time.Duration) bool {
	if k.records[ordinal] == nil {
		return false
	}
	got, ready := k.readyFor(ordinal)
	return ready && got >= d
}

// sync is one pass of the controller. Pods that were deleted before it end first.
func (k *controller) sync() {
	minReady := seconds(k.set.Spec.MinReadySeconds)
	for ordinal, p := range k.records {
		if p.terminating {
			k.stop(ordinal)
			delete(k.records, ordinal)
		}
	}
	k.observed, k.available = k.revision, 0
	for ordinal := range k.records {
		if k.readySince(ordinal, minReady) {
			k.available++
		}
	}
	for ordinal := range k.replicas() {
		if k.records[ordinal] == nil {
			k.records[ordinal] = &podRecord{revision: k.revision, build: k.pull()}
			k.start(ordinal)
		}
		if k.set.Spec.PodManagementPolicy != apps.ParallelPodManagement && !k.readySince(ordinal, minReady) {
			return
		}
	}
	for ordinal, p := range k.records {
		p.terminating = ordinal >= k.replicas()
	}
	if k.set.Spec.UpdateStrategy.Type == apps.OnDeleteStatefulSetStrategyType {
		return
	}
	// A rolling update looks only at the pods above the one that it deletes, and not at minReadySeconds or the budget.
	for ordinal := k.replicas() - 1; ordinal >= 0; ordinal-- {
		if p := k.records[ordinal]; p.revision != k.revision {
			p.terminating = true
			return
		}
		if !k.readySince(ordinal, 0) {
			return
		}
	}
}

// pull returns the build that a new pod runs.
func (k *controller) pull() string {
	container := k.container()
	if k.cache[container.Image] == "" || container.ImagePullPolicy == core.PullAlways {
		k.cache[container.Image] = k.registry[container.Image]
	}
	return k.cache[container.Image]
}

// evict deletes a pod if the budget allows that, and reports whether it did.
func (k *controller) evict(ordinal int) bool {
	healthy := 0
	for i, p := range k.records {
		if !p.terminating && k.readySince(i, 0) {
			healthy++
		}
	}
	rule := k.budget.Spec.UnhealthyPodEvictionPolicy
	always := !k.readySince(ordinal, 0) && rule != nil && *rule == policy.AlwaysAllow
	if !always && k.replicas()-healthy >= k.budget.Spec.MaxUnavailable.IntValue() {
		return false
	}
	k.records[ordinal].terminating = true
	return true
}
