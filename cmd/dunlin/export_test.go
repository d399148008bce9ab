package main

import (
	"bytes"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/proof/testnode"
)

func TestExportSaysWhatItLeavesOut(t *testing.T) {
	c := testnode.Start(t)
	url := c.Endpoints()[0]
	for _, put := range [][2]string{{"one", "=1+1"}, {"two", "same"}, {"two", "same"}} {
		if _, err := c.Bucket("b").Put(t.Context(), put[0], []byte(put[1]), client.Write{ContentType: "text/plain"}); err != nil {
			t.Fatal(err)
		}
	}
	const one = `{"key":"one","value":"=1+1","content_type":"text/plain","expires":null}` + "\n"
	for _, test := range []struct {
		args, out, said string
		code            int
	}{
		{"b", one, "two has several values\ndunlin: keys with several values were left out: 1 of 2; give --siblings", 1},
		{"b --siblings newest", one + `{"key":"two","value":"same","content_type":"text/plain","expires":null}` + "\n", "", 0},
		{"b --prefix o --format csv --bom", "\ufeffkey,value,encoding,content_type,content_encoding,expires,key_encoding\none,PTErMQ==,base64,text/plain,,,\n", "", 0},
		{"typo", "", "no keys were found in typo", 0},
	} {
		var out, said bytes.Buffer
		code := run(t.Context(), strings.Fields("export "+test.args+" --url "+url), &streams{out: &out, err: &said})
		if code != test.code || out.String() != test.out || !strings.HasPrefix(said.String(), test.said) {
			t.Errorf("%s: exit code %d\n%s%s", test.args, code, &out, &said)
		}
	}
}
