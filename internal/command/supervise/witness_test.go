package supervise

import (
	"syscall"
	"testing"
)

// The group gets SIGTERM, and then this process alone gets SIGALRM, which Go delivers first.
func TestTheWitnessRemembersASignalThatIsHandledLater(t *testing.T) {
	w := startWitness(passedOn)
	defer w.dismiss()
	if err := w.shell.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if alarm, term, again := w.claim(syscall.SIGALRM), w.claim(syscall.SIGTERM), w.claim(syscall.SIGTERM); alarm || !term || again {
		t.Errorf("the group has got SIGALRM: %v, SIGTERM: %v, and another SIGTERM: %v", alarm, term, again)
	}
}
