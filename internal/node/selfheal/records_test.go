package selfheal

import (
	"encoding/hex"
	"testing"
)

var samples = []record{
	{name: pauseRecord, written: 1, until: untilResumed},
	{name: pauseRecord, written: 1},
	{name: healingRecord, written: 1798761600000, id: "01", member: "n3", spare: "n4"},
}

func TestTheFormatOfRecords(t *testing.T) {
	for _, r := range samples {
		if got, err := parse(r.Bytes()); got != r || err != nil {
			t.Errorf("%+v is read as %+v: %v", r, got, err)
		}
	}
	if got := hex.EncodeToString(samples[2].Bytes()); got != "9701a76865616c696e67cf000001a2ce8bd40000a23031a26e33a26e34" {
		t.Errorf("the stored form is now %s", got)
	}
}

func TestAPauseWinsOverAResumptionOfTheSameTime(t *testing.T) {
	if pause, resume := samples[0], samples[1]; merge(pause, resume) != pause || merge(resume, pause) != pause {
		t.Error("the resumption wins")
	}
}

func FuzzRecord(f *testing.F) {
	for _, r := range samples {
		f.Add(r.Bytes())
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := parse(b)
		if err != nil {
			return
		}
		if again, err := parse(r.Bytes()); again != r || err != nil {
			t.Errorf("%+v is read as %+v: %v", r, again, err)
		}
	})
}
