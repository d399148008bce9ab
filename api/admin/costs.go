package admin

import "fmt"

// FewerReplicas describes what gets worse when the replicas of some keys go from before to after. If after is not lower, it returns "".
func FewerReplicas(keys string, before, after, members int) string {
	if after >= before {
		return ""
	}
	if after == 1 {
		return fmt.Sprintf("%s will have 1 replica instead of %d. A key cannot be read while its node is down, and is lost with that node's disk", keys, before)
	}
	text := fmt.Sprintf("%s will have %d replicas instead of %d", keys, after, before)
	switch {
	case after > 2: // a quorum can spare one
		return text
	case members > after: // others stand in, but not for strict requests
		return text + ". A strict quorum (sloppy=false) needs all of them: while one is down, requests that ask for it are refused"
	}
	return text + ". A quorum needs all of them: when one more node fails, writes that need a quorum are refused"
}
