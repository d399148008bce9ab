package main

import (
	"fmt"
	"io"
	"strings"
)

// keysLeft remembers that a delete of many keys was incomplete, so that the warning can follow the command's progress and count.
// Only a call that succeeds reports here. A call that follows an error begins at the first key again, so its report covers all keys.
type keysLeft struct {
	mayStay bool
	missing []string
}

func (k *keysLeft) record(missing []string) { k.mayStay, k.missing = true, missing }

// warn prints a warning if keys may stay.
func (k *keysLeft) warn(w io.Writer) {
	switch {
	case len(k.missing) > 0:
		fmt.Fprintf(w, "warning: some keys may stay, because these members are down, run an older release, or still hold hints: %s; "+
			"run the command again when they are back\n", strings.Join(k.missing, ", "))
	case k.mayStay:
		fmt.Fprintln(w, "warning: some keys may stay, because not all replicas answered; run the command again when all members are back")
	}
}
