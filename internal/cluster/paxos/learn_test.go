package paxos

// Learn starts a read of an epoch: a proposer without a value of its own. It ends with Empty if a majority has accepted
// nothing, and otherwise finishes what another began, since nobody can tell whether that was decided. It disturbs a
// proposal that is under way as much as another proposal does.
func Learn(epoch uint64, run [16]byte, acceptors [][16]byte, counter uint64) (*Proposer, error) {
	return start(epoch, run, acceptors, nil, counter)
}
