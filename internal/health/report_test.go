package health

import (
	"encoding/hex"
	"testing"
)

var sample = report{
	machine: 1798500000000, used: 1798497600000, standing: confirmed, disk: string(DiskStalled), accused: "0123456789abcdef",
}

func TestTheReportKeepsItsFormat(t *testing.T) {
	const want = "9601cf000001a2bef42100cf000001a2becf820001ac6469736b5f7374616c6c6564" +
		"b030313233343536373839616263646566"
	if got := hex.EncodeToString(sample.encode()); got != want {
		t.Errorf("%s, want %s", got, want)
	}
	if back, err := decodeReport(sample.encode()); back != sample || err != nil {
		t.Errorf("%+v, %v", back, err)
	}
}

func FuzzDecodeReport(f *testing.F) {
	f.Add(sample.encode())
	f.Add(report{}.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := decodeReport(b)
		if err != nil {
			return
		}
		if again, err := decodeReport(r.encode()); again != r || err != nil || r.machine > uint64(maxMillis) || r.used > uint64(maxMillis) {
			t.Errorf("%+v reads back as %+v, %v", r, again, err)
		}
	})
}
