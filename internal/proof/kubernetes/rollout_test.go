package kubernetes

import (
	"strings"
	"testing"
)

const rolloutStatus = "kubectl rollout status statefulset/dunlin"

func TestRollout(t *testing.T) {
	t.Parallel()
	s := install(t, 3, "")
	s.step("helm upgrade", func(*writer) {
		s.sh("%s", helm("dunlin", "--wait --set image="+images+"next"))
		s.expectImage("next")
	})
	s.step("rollout restart", func(*writer) {
		old := strings.Fields(s.get("pods", ".items[*].metadata.uid"))
		s.sh("kubectl rollout restart statefulset/dunlin && " + rolloutStatus)
		now := s.get("pods", ".items[*].metadata.uid")
		for _, uid := range old {
			if strings.Contains(now, uid) {
				t.Fatalf("the rollout has ended, but the pod %s still runs", uid)
			}
		}
	})
	s.step("helm upgrade to a missing image", func(*writer) {
		s.fails(helm("dunlin", "--wait --timeout 20s --set image="+images+"missing"), "not ready")
		s.until("kubectl get pod/dunlin-2 | grep ImagePull")
		s.fails(rolloutStatus+" --timeout 3s", "timed out")
	})
	s.step("rollout undo", func(*writer) {
		s.sh("kubectl rollout undo statefulset/dunlin && " + rolloutStatus)
		s.settle(3)
		s.expectImage("next")
	})
	s.readBack()
}

// Up to Kubernetes 1.36, the controller stops pod 2 even while pod 0 is down. Only the node's own wait keeps a quorum then.
func TestOlderController(t *testing.T) {
	s := newNamespace(t).newSet("dunlin")
	s.fault("controllers --feature-gates MaxUnavailableStatefulSet=false", "controllers")
	s.sh("%s", helm("dunlin", "--set spread=DoNotSchedule"))
	s.connect(3)
	s.step("a rollout while pod 0 is down", func(w *writer) {
		machine, log := s.machineOf("dunlin-0"), s.logOf("dunlin-2")
		uncordon := s.fault("kubectl cordon "+machine, "kubectl uncordon "+machine)
		s.sh("kubectl delete pod/dunlin-0") // its volume ties it to that machine
		s.sh("kubectl set image statefulset/dunlin dunlin=%snext", images)
		w.expectWaiting("dunlin-2", log)
		s.expect("pod/dunlin-0", ".status.phase", "Pending")
		uncordon()
		s.sh(rolloutStatus)
		s.settle(3)
		s.expectImage("next")
	})
	s.readBack()
}

// expectWaiting checks that the pod with this log delays its stop, and still runs many writes later.
func (w *writer) expectWaiting(pod, log string) {
	s := w.set
	s.Helper()
	s.until("grep -q 'the stop waits' %s", log)
	w.awaitWrites(200)
	s.expect("pod/"+pod, ".status.phase", "Running")
	if s.logOf(pod) != log {
		s.Fatalf("%s has not waited", pod)
	}
}
