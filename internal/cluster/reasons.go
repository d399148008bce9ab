package cluster

import (
	"errors"
	"strings"
)

// A refusal reaches a peer as text, without a code: that is all that released nodes send and understand. Those nodes search
// for the three texts below, so they must not change. Only reasonIn reads them here; all other code compares errors.

const (
	// RolledBack begins the text of a refusal of a directory that went back in time or exists twice.
	RolledBack = "rolled back or copied directory"
	// WasRemoved begins the text of a refusal of a node that was removed from the cluster.
	WasRemoved = "removed from the cluster"
)

// No advice deletes a directory, because a node cannot know which one is good. After a restore, the good nodes are refused, too.
const (
	// copyAdvice ends the texts about a rolled back directory.
	copyAdvice = `keep this directory, and follow "Directory copies" in the manual. Start the node with the directory that ran last. ` +
		"If that one is lost, and the other members serve: move this one aside, restart the node, and run `dunlin replace`"
	// newNodeAdvice ends the texts about a node that is no member any more.
	newNodeAdvice = "to bring the node back as a new one, move its directory aside, and start the node with an empty directory"
	// removedAdvice ends the texts about a removed node.
	removedAdvice = "an operator or --heal-after gave the node up while it did not answer. " +
		"Its directory is intact, but the members never merge its data; " + newNodeAdvice
	// restoredAdvice follows removedAdvice in a stored outage. A node that a restore has left out may have reported the removal.
	restoredAdvice = "If you took the cluster back to before the removal, delete only " + behindFile + ", and restart the node"

	twinAnswers = "another live process answers with this node's id"
	behindFile  = "state/" + keyBehind
)

// releasedAdvice is what released nodes send in place of copyAdvice and removedAdvice.
var releasedAdvice = []string{
	"what its disk holds is never merged back; bring it back with an empty directory as a new node",
	"bring it back with an empty directory as a new node",
	`if you put directory copies back on purpose, keep this directory and follow "Directory copies" in the manual; ` +
		"otherwise start the node with an empty directory, and replace the member",
}

var (
	// ErrRolledBack is wrapped by Verify's errors about a directory that went back in time or exists twice.
	ErrRolledBack = errors.New(RolledBack)
	// ErrRemoved is wrapped by Verify's errors about a node that was removed from the cluster.
	ErrRemoved = errors.New(WasRemoved)
	// errSilent refuses every peer of a silent process. Its text has none of the phrases, so the peer goes on.
	errSilent = errors.New("the process at this address is out of service: see its /readyz")
	// errOver says that a remaining member can never use a forced removal.
	errOver = errors.New("the forced removal came to nothing")
)

// reasonIn returns the error that a peer's text stands for, or nil if it is none of the above.
func reasonIn(text string) error {
	for _, reason := range []error{errOver, ErrRolledBack, ErrRemoved} {
		if strings.Contains(text, reason.Error()) {
			return reason
		}
	}
	return nil
}

// withReason returns the error of a call to a peer, with the same text, so that errors.Is also finds the peer's reason.
func withReason(err error) error {
	if reason := reasonIn(err.Error()); reason != nil {
		return peerError{err, reason}
	}
	return err
}

type peerError struct {
	error
	reason error
}

func (e peerError) Unwrap() []error { return []error{e.error, e.reason} }
