package bulk

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
)

// Samples in the forms that other stores export.
const (
	dynamoExport = `{"Item":{"id":{"S":"ann"},"age":{"N":"31"},"photo":{"B":"aGk="}}}` + "\n"
	dynamoScan   = "{\n  \"Items\": [\n    {\"id\": {\"N\": \"7\"}},\n    {\"id\": {\"N\": \"8\"}}\n  ],\n" +
		"  \"Count\": 2,\n  \"ConsumedCapacity\": null\n}\n"
	consulExport = "[\n\t{\"key\": \"app/\", \"flags\": 0, \"value\": \"\"},\n" +
		"\t{\"key\": \"app/port\", \"flags\": 0, \"value\": \"ODA=\"}\n]\n"
	consulAPI = `[{"Key":"app/","Flags":0,"Value":null},{"Key":"app/port","Flags":0,"Value":"ODA="}]`
	etcdGet   = `{"header":{"revision":4},"kvs":[{"key":"L2E=","create_revision":2,"mod_revision":2,"value":"MQ=="},` +
		`{"key":"L2I=","create_revision":3,"mod_revision":3}],"count":2}` + "\n"
	mongoExport = `{"_id":{"$oid":"5f1d"},"n":1}` + "\n"
)

func TestExportsOfOtherStores(t *testing.T) {
	const unstored = "note: \"…"
	etcd := Source{Records: "kvs", KeyEncoding: "base64", Encoding: "base64"}
	for _, test := range []struct {
		src  Source
		text string
		want []string
	}{
		{Source{KeyField: "Item.id.S", ValueField: "Item"}, dynamoExport,
			[]string{`ann={"id":{"S":"ann"},"age":{"N":"31"},"photo":{"B":"aGk="}}`}},
		{Source{KeyField: "Item.id.S", ValueField: "Item.photo.B", Encoding: "base64"}, dynamoExport, []string{"ann=hi"}},
		{Source{KeyField: "Item.id.S", ValueField: "Item.id.N"}, dynamoExport, []string{`line 1: field "Item.id.N" is missing`}},
		{Source{KeyField: "id", Raw: true}, dynamoExport, []string{`line 1: field "id" holds no key; give --key-field 'Item.id'`}},
		{Source{KeyField: "Item.id", Raw: true}, dynamoExport,
			[]string{`note: the keys are JSON text, such as {"S":"ann"}; for plain keys, give --key-field 'Item.id.S'`, `{"S":"ann"}={"Item"…`}},
		{Source{Records: "Items", KeyField: "id.N", Raw: true}, dynamoScan, []string{`7={"id": {"N": "7"}}`, `8={"id": {"N": "8"}}`}},
		{Source{KeyField: "id.N", Raw: true}, dynamoScan,
			[]string{`record 1: field "id.N" holds no key; if the list "Items" holds the records, give --records 'Items'`}},
		{Source{Encoding: "base64"}, consulExport, []string{unstored, "app/=", "app/port=80"}},
		{Source{}, consulExport, []string{unstored, "note: Consul exports values in base64…", "app/=", "app/port=ODA="}},
		{Source{KeyField: "Key", ValueField: "Value", Encoding: "base64"}, consulAPI, []string{unstored, "app/=", "app/port=80"}},
		{etcd, etcdGet, []string{unstored, unstored, "/a=1", "/b="}},
		{Source{Records: "kvs"}, etcdGet, []string{unstored, unstored, "note: etcd exports keys and values in base64…", "L2E==MQ==", "L2I=="}},
		{etcd, `{"kvs":[{"key":"L2E="}]}`, []string{`record 1: field "value" is missing`}},
		{etcd, `{"kvs":[{"key":"L2E=","value":"MQ=="}],"count":`, []string{"/a=1", `fatal: field "count" holds no valid JSON`}},
		{etcd, `{"kvs":[]`, []string{"fatal: the JSON object has no end…"}},
		{etcd, `{"kvs":[]}{"kvs":[]}`, []string{"fatal: more follows…"}},
		{etcd, `{"header":{}}`, []string{`fatal: f has no field "kvs"…`}},
		{etcd, consulExport, []string{"fatal: f is no JSON object…"}},
		{Source{KeyField: "_id.$oid", Raw: true}, mongoExport, []string{"5f1d=" + strings.TrimSpace(mongoExport)}},
		{Source{KeyField: "_id", Raw: true}, mongoExport,
			[]string{"note: the keys are JSON text…", `{"$oid":"5f1d"}={"_id"…`}},
		{Source{KeyField: "_id.$oid", ValueField: "n"}, `{"_id":7,"n":2}` + "\n" + `{"_id":{"$numberLong":"8"},"n":3}`, []string{"7=2", "8=3"}},
		{Source{KeyField: "_id.$oid", ValueField: "n"}, `{"_id":{"a":1},"n":2}`, []string{`line 1: field "_id.$oid" holds no key`}},
		{Source{}, `{"key":[1,2],"value":1}`, []string{"note: the keys are JSON text…", "[1,2]=1"}},
		{Source{KeyField: "a.b"}, `{"a":{"b":"nested"},"a.b":"plain","value":1}`, []string{"plain=1"}},
		{Source{KeyField: "a.b", Encoding: "base64"}, "a.b,value,encoding\nk, MQ== ,\nl,2,utf-8\n", []string{"k=1", "l=2"}},
	} {
		src := test.src
		src.Name, src.KeyField, src.ValueField = "f", cmp.Or(src.KeyField, "key"), cmp.Or(src.ValueField, "value")
		wantRead(t, src, test.text, test.want...)
	}
}

func TestExpiriesAsDatabasesWriteThem(t *testing.T) {
	for text, want := range map[string]string{
		"2030-01-02 03:04:05.5+01": "2030-01-02T02:04:05.5Z", " 2030-01-02T03:04:05+0130 ": "2030-01-02T01:34:05Z", "2030-01-02 03:04:05": "",
	} {
		r, err := (&source{Source: keyValue}).parse([]byte(`{"key":"k","value":"v","expires":"` + text + `"}`))
		if got := instant(r.Values[0].Expires); got != want || (err != nil) != (want == "") {
			t.Errorf("%q: %s, %v", text, got, err)
		}
	}
}

func FuzzNestedFields(f *testing.F) {
	f.Add(dynamoExport, "", "Item.id.S")
	f.Add(dynamoScan, "Items", "id.N")
	f.Add(etcdGet, "kvs", "key")
	f.Fuzz(func(t *testing.T, text, records, key string) {
		src := Source{Records: records, KeyField: key, ValueField: "value", Encoding: "base64"}
		whole, pieces := readAll(src, text), readFrom(src, iotest.OneByteReader(strings.NewReader(text)))
		if records != "" && !slices.Equal(whole, pieces) {
			t.Errorf("at once: %q\nin pieces: %q", whole, pieces)
		}
	})
}
