package stuck

import (
	"regexp"
	"strings"

	"github.com/dunlindb/dunlin/client"
)

var remark = regexp.MustCompile(` \([^)]*\)`)

// awaitedOfOlderNode returns the members that a change waits for, as a node of release 0.4 or older reports them. Such a node has no field
// for them. Its first line is the present step: "to read by the new epoch: n1 (a remark), n2".
func awaitedOfOlderNode(t client.Transfers) []string {
	if len(t.WaitingFor) == 0 {
		return nil
	}
	_, list, _ := strings.Cut(t.WaitingFor[0], ": ")
	return strings.Split(remark.ReplaceAllString(list, ""), ", ")
}
