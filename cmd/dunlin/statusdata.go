package main

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/dunlindb/dunlin/client"
)

// causeTexts describe why partitions are under-replicated. The names of the nodes follow.
var causeTexts = map[string]string{
	"silent":       "no answer from",
	"not_ready":    "no service on",
	"disk_stalled": "a stalled disk on",
	"disk_failing": "a failing disk on",
	"disk_full":    "a full disk on",
	"copying":      "more copies are being made",
	"filling":      "being filled on",
	"damaged":      "damage on",
	"hints":        "hints wait on",
	"uncompared":   "not yet compared by",
	"few_members":  "fewer members than N",
}

// replication is the line that says whether all data is on all its replicas.
func (st clusterStatus) replication() []told {
	r := st.Replication
	if r == nil {
		return nil
	}
	var details []string
	for _, c := range r.Causes {
		text := describeCause(c)
		if len(r.Causes) > 1 {
			text += fmt.Sprintf(" (%d)", c.Partitions)
		}
		details = append(details, text)
	}
	if len(r.Older) > 0 {
		details = append(details, "the older program on "+someNames(r.Older)+" does not report")
	}
	if len(details) == 0 {
		details = []string{"all data is on all its replicas"}
	}
	number := "not known"
	if r.UnderReplicated != nil {
		number = fmt.Sprintf("%d of %d partitions", *r.UnderReplicated, r.Partitions)
	}
	return []told{{"replication", "under-replicated: " + number + "; " + strings.Join(details, "; "), "under-replicated: not known"}}
}

func describeCause(c client.ReplicationCause) string {
	return strings.TrimSpace(cmp.Or(causeTexts[c.Reason], c.Reason) + " " + someNames(c.Nodes))
}

func someNames(names []string) string {
	const most = 5
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most-1], ", "), len(names)-most+1)
	}
	return strings.Join(names, ", ")
}

// dataHeading names the last columns of the table. They are left out if no member reports them.
func (st clusterStatus) dataHeading() string {
	if !slices.ContainsFunc(st.Members, func(m client.MemberReport) bool { return m.Keys != nil }) {
		return ""
	}
	return "\tKEYS\tDATA\tRTT"
}

// dataCells have no spaces, so that scripts can split a row into fields.
func (st clusterStatus) dataCells(m client.MemberReport) string {
	if st.dataHeading() == "" {
		return ""
	}
	keys, data, roundTrip := "-", "-", "-"
	if m.Keys != nil && m.DataBytes != nil {
		keys, data = strconv.FormatInt(*m.Keys, 10), strings.ReplaceAll(humanBytes(*m.DataBytes), " ", "")
	}
	if m.RoundTrip > 0 {
		roundTrip = fmt.Sprintf("%.1fms", max(m.RoundTrip, 0.1))
	}
	return "\t" + keys + "\t" + data + "\t" + roundTrip
}
