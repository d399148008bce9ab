package main

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"
)

func TestStatusShowsDataAndReplication(t *testing.T) {
	const members = `[{"name":"n1","keys":0,"data_bytes":0},{"name":"n2","keys":1200,"data_bytes":3145728,"rtt_ms":1.26},{"name":"n3"}]`
	for replication, want := range map[string]string{
		`{"underreplicated_partitions":0,"partitions":64}`:                   "0 of 64 partitions; all data is on all its replicas",
		`{"underreplicated_partitions":null,"partitions":64,"older":["n3"]}`: "not known; the older program on n3 does not report",
		`{"underreplicated_partitions":9,"partitions":64,"causes":[{"reason":"silent","nodes":["n3"],"partitions":7},
			{"reason":"hints","nodes":["n1","n2"],"partitions":2}]}`: "9 of 64 partitions; no answer from n3 (7); hints wait on n1, n2 (2)",
	} {
		var st clusterStatus
		if err := json.Unmarshal([]byte(`{"members":`+members+`,"replication":`+replication+`}`), &st); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		if err := st.table(&out); err != nil {
			t.Fatal(err)
		}
		for _, line := range []string{"KEYS +DATA +RTT", "n1 .* 0 +0B +-", `n2 .* 1200 +3\.0MiB +1\.3ms`, "n3 .* - +- +-", regexp.QuoteMeta("under-replicated: " + want)} {
			if !regexp.MustCompile(line + "\n").MatchString(out.String()) {
				t.Errorf("no %q in\n%s", line, &out)
			}
		}
	}
}
