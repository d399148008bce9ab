package kubernetes

import "testing"

// The data outlasts the loss of one claim, and of all pods. A fourth pod could leave, but must not when all pods go.
func TestClaims(t *testing.T) {
	t.Parallel()
	s := install(t, 4, "")
	s.fill(10)
	s.step("a deleted claim", func(*writer) {
		old := s.get("pvc/data-dunlin-2", ".spec.volumeName")
		s.sh("kubectl delete pvc/data-dunlin-2 pod/dunlin-2")
		s.settle(4)
		if s.get("pvc/data-dunlin-2", ".spec.volumeName") == old {
			t.Fatal("the pod has its old volume")
		}
		s.dunlin("replace dunlin-2 --yes") // the manual of 0.5 asks for it
	})
	s.roughStep("scaling to zero and back", func(*writer) {
		s.sh("kubectl scale statefulset/dunlin --replicas=0")
		s.awaitPods(0)
		s.expectEmptied("dunlin-3", false)
		s.scale(4)
	})
	s.roughStep("uninstall and install", func(*writer) {
		s.sh("helm uninstall dunlin && kubectl wait pod/dunlin-{0,1,2,3} --for delete --timeout %v", patience)
		s.expectEmptied("dunlin-3", false)
		s.sh("%s", helm("dunlin", "--wait --set replicas=4"))
	})
	s.connect(4) // the Service has a new address
	s.step("writing after the install", func(w *writer) { w.awaitWrites(50) })
	s.readBack()
}
