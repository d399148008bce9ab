package kubernetes

import "testing"

// A set of release 0.5 upgrades in place, and that release's recipes keep working.
func TestUpgrade(t *testing.T) {
	t.Parallel()
	s := newNamespace(t).newSet("dunlin")
	s.apply("$KUBE_DIR/0.5/packaging/kubernetes/dunlin.yaml", "0.5")
	s.connect(3)
	s.fill(5)
	s.step("roll of 0.5 with OnDelete", func(*writer) {
		s.sh("kubectl rollout restart statefulset/dunlin && %sroll | grep 'replaced 3 of 3'", packaging)
	})
	s.step("kubectl apply over 0.5, and roll", func(*writer) {
		s.apply(packaging+"dunlin.yaml", "new")
		s.sh(packaging + "roll")
		s.expectImage("new")
		s.expect("statefulset/dunlin", ".status.readyReplicas", "3")
	})
	s.step("scaling the upgraded set to 5", func(*writer) { s.scale(5) })
	s.step("0.5's recipe for scaling down", func(*writer) {
		s.sh("kubectl label pod dunlin-4 dunlin-3 serves-clients-")
		s.dunlin("leave dunlin-4 --yes")
		s.dunlin("leave dunlin-3 --yes")
		s.sh("kubectl scale statefulset/dunlin --replicas=3")
		s.sh("kubectl delete pvc data-dunlin-4 data-dunlin-3")
		s.settle(3)
	})
	s.readBack()
}
