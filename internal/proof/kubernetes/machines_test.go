package kubernetes

import "testing"

func TestDrain(t *testing.T) {
	s := install(t, 3, "--set storage.class=shared")
	s.step("a drain", func(*writer) {
		machine := s.machineOf("dunlin-2")
		uncordon := s.fault("kubectl drain "+machine, "kubectl uncordon "+machine)
		s.settle(3)
		uncordon()
	})

	needed := "dunlin-0"
	if s.machineOf(needed) == s.machineOf("dunlin-2") {
		needed = "dunlin-1"
	}
	// A pod that is cut off from its peers stays ready, so the budget allows an eviction. Writes sent to that pod fail with or without
	// a drain, so the Service leaves it out here.
	s.sh("kubectl label pod/dunlin-2 serves-clients-")
	s.awaitUnrouted("dunlin-2")
	s.step("a drain beside a pod that is cut off", func(w *writer) {
		ip, machine, log := s.get("pod/dunlin-2", ".status.podIP"), s.machineOf(needed), s.logOf(needed)
		mendFrom, mendTo := s.drop("FORWARD -s "+ip), s.drop("FORWARD -d "+ip)
		s.fault("kubectl cordon "+machine, "kubectl uncordon "+machine)
		s.fails("kubectl drain --timeout 10s "+machine, "to terminate")
		w.expectWaiting(needed, log)
		mendFrom()
		mendTo()
		s.sh("kubectl drain %s", machine)
		s.settle(3)
	})
	s.readBack()
}

func (s *set) machineOf(pod string) string {
	s.Helper()
	return s.get("pod/"+pod, ".spec.nodeName")
}

// awaitUnrouted waits until the Service sends no new connection to a pod.
func (s *set) awaitUnrouted(pod string) {
	s.Helper()
	s.until("rules=$(iptables-save -t nat) && [[ $rules != *'-> %s:'* ]]", s.get("pod/"+pod, ".status.podIP"))
}

// A machine dies for good, and its volume with it.
func TestDeadMachine(t *testing.T) {
	s := install(t, 3, "")
	s.fill(20)
	pod := s.get("pods --field-selector spec.nodeName=m3", ".items[0].metadata.name")
	// The Service sends requests to the dead pod until Kubernetes marks the machine as not ready.
	s.roughStep("a machine that dies", func(w *writer) {
		w.awaitWrites(50)
		s.fault("machine kill m3", "machine start m3 && kubectl wait node/m3 --for create --for condition=Ready --timeout 2m")
		s.awaitUnrouted(pod)
	})
	s.step("deleting the dead Node, its claim and its pod", func(*writer) {
		s.sh("kubectl delete node/m3 && kubectl delete pvc/data-%[1]s pod/%[1]s", pod)
		s.settle(3)
	})
	s.readBack()
}
