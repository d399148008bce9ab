package client

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"testing/iotest"
)

func TestAPageEqualsItsEntriesDecodedOneByOne(t *testing.T) {
	const object = `{"key":"/w==","key_encoding":"base64","value":"AA==","encoding":"base64","content_type":"a/b","content_encoding":"gzip",` +
		`"context":"c","expires":"2030-01-02T03:04:05Z","degraded":true}`
	for _, keys := range []string{
		``, `"a","\u00e4\n"`, object, `"a",` + object, object + `,"a"`, `null`, `7`, `{"key":7}`, `{"key":"a","value":""},{"key":"b"}`,
		`{"key":"s","siblings":[{"dot":"d","value":"v"},{"deleted":true}]}`, `{"key":"a","value":"!","encoding":"base64"},{"key":"b"}`, `"a`,
	} {
		body := []byte(`{"keys":[` + keys + `],"next":"bg==","next_encoding":"base64"}`)
		var want pageJSON[Entry]
		wantErr := json.Unmarshal(body, &want)
		for _, values := range []bool{false, true} {
			got, err := parsePage(body, values)
			if (err == nil) != (wantErr == nil) || err == nil && !reflect.DeepEqual(got, want) {
				t.Errorf("%s, values %v: %+v, %v; want %+v, %v", keys, values, got, err, want, wantErr)
			}
		}
	}
}

func TestADeclaredLengthDoesNotChangeABody(t *testing.T) {
	body := strings.Repeat("b", 5000)
	for _, declared := range []int64{-1, 0, 1000, 5000, 9000, 1 << 60} {
		got, err := readAll(iotest.HalfReader(strings.NewReader(body)), declared)
		if err != nil || string(got) != body {
			t.Errorf("declared %d: %d bytes, %v", declared, len(got), err)
		}
		if _, err := readAll(iotest.TimeoutReader(strings.NewReader(body)), declared); err == nil {
			t.Errorf("declared %d: the error is lost", declared)
		}
	}
}
