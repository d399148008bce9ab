package kubernetes

import "testing"

func TestScale(t *testing.T) {
	t.Parallel()
	s := newNamespace(t).newSet("dunlin")
	s.apply(packaging+"dunlin.yaml", "new")
	s.connect(3)
	s.fill(300)
	s.step("scaling 300 MiB from 3 to 5", func(*writer) { s.scale(5) })
	s.step("scaling from 5 to 3 by the unchanged file", func(*writer) {
		s.apply(packaging+"dunlin.yaml", "new")
		s.settle(3)
	})
	s.expectEmptied("dunlin-3", true)
	s.expectEmptied("dunlin-4", true)
	volume := s.get("pvc/data-dunlin-3", ".spec.volumeName")
	s.step("scaling to 4 on the old claim", func(*writer) { s.scale(4) })
	s.expect("pvc/data-dunlin-3", ".spec.volumeName", volume)
	s.step("scaling from 4 to 3", func(*writer) { s.scale(3) })
	s.readBack()
}

// A pod that cannot read its set does not know whether to leave, so it must wait for the answer.
func TestSilentAPIServer(t *testing.T) {
	t.Parallel()
	s := install(t, 4, "")
	s.fill(5)
	s.step("scaling down while the API server is silent", func(w *writer) {
		pods := s.sh("kubectl get pods -o 'jsonpath={.items[*].status.podIP}' | tr ' ' ,")
		mend, log := s.drop("INPUT -p tcp --dport 6443 -s "+pods), s.logOf("dunlin-3")
		s.sh("kubectl scale statefulset/dunlin --replicas=3")
		w.expectWaiting("dunlin-3", log)
		s.awaitMembers(4)
		mend()
		s.settle(3)
	})
	s.expectEmptied("dunlin-3", true)
	s.readBack()
}

// The leave needs longer than the pod may take. The node gives up by itself, or is killed.
func TestUnfinishedLeave(t *testing.T) {
	t.Parallel()
	for name, edit := range map[string]string{
		"timeout": "--set stopTimeoutSeconds=5",
		"kill":    "| sed 's/terminationGracePeriodSeconds: 3660/terminationGracePeriodSeconds: 10/'",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newNamespace(t).newSet("dunlin")
			s.sh("helm template dunlin %schart --set image=%sVERSION,replicas=4,env.DUNLIN_TRANSFER_RATE=1MiB/s %s >~/set.yaml",
				packaging, images, edit)
			s.apply("~/set.yaml", "new")
			s.connect(4)
			s.fill(50)
			s.step("a leave that ends by "+name, func(*writer) {
				s.sh("kubectl scale statefulset/dunlin --replicas=3")
				s.awaitPods(3)
			})
			s.expectEmptied("dunlin-3", false)
			s.step("scaling up after the "+name, func(*writer) { s.scale(4) })
			s.readBack()
		})
	}
}

// expectEmptied checks whether a pod's volume has no file but the lock. The file system's own folder must stay.
func (s *set) expectEmptied(pod string, want bool) {
	s.Helper()
	files := s.sh("cd $KUBE_DIR/volumes/%s && find lost+found -prune && find . -type f", s.get("pvc/data-"+pod, ".spec.volumeName"))
	if got := files == "lost+found\n./LOCK"; got != want {
		s.Fatalf("the volume of %s has %q; emptied is %t, want %t", pod, files, got, want)
	}
}
