package client

import "testing"

func TestSloppyIsSentOnlyWhenAsked(t *testing.T) {
	for _, c := range []struct {
		strict, sloppy bool
		want           string
	}{{false, false, ""}, {true, false, "sloppy=false"}, {false, true, "sloppy=true"}, {true, true, "sloppy=false"}} {
		ops := []Op{{Op: "get", Bucket: "b", Key: "k"}, {Op: "delete", Bucket: "b", Key: "j"}}
		batch, err := batchRequest(ops, Batch{Read{Strict: c.strict}, Write{Sloppy: c.sloppy}})
		if err != nil {
			t.Fatal(err)
		}
		read, write := Read{Strict: c.strict, Sloppy: c.sloppy}.query(), Write{Strict: c.strict, Sloppy: c.sloppy}.query()
		if read.Encode() != c.want || write.Encode() != c.want || batch.query.Encode() != c.want {
			t.Errorf("%+v: a read sends %v, a write %v, and a batch %v", c, read, write, batch.query)
		}
	}
}
