package api

import (
	"cmp"
	"encoding/json"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/api/apitest"
	"github.com/dunlindb/dunlin/internal/catalog/access"
)

// Each route has one row "| `METHOD /path` | parameters | answer |" in docs/http.md, and each such row has a route.
func TestRoutesAreDocumented(t *testing.T) {
	text, err := os.ReadFile("../docs/http.md")
	if err != nil {
		t.Fatal(err)
	}
	documented := map[string]string{} // the parameters, by method and path
	for _, row := range regexp.MustCompile("(?m)^\\| `([A-Z]+ /[^` ]*)`[^|]*\\| ([^|]*)\\|").FindAllStringSubmatch(string(text), -1) {
		if _, twice := documented[row[1]]; twice {
			t.Errorf("docs/http.md has two rows for %s", row[1])
		}
		documented[row[1]] = strings.TrimSpace(row[2])
	}
	for _, rt := range routes {
		request, params := rt.method+" "+rt.path, ""
		if len(rt.params) > 0 {
			params = "`" + strings.Join(rt.params, "`, `") + "`"
		}
		if got, ok := documented[request]; !ok || got != params {
			t.Errorf("docs/http.md needs this row, with what the answer is:\n| `%s` | %s | %s |", request, params, rt.summary)
		}
		delete(documented, request)
	}
	for request := range documented {
		t.Errorf("docs/http.md has a row for %s, which is no route", request)
	}
}

// describes reports whether the first table after a heading of docs/http.md has a row for a name.
func describes(t *testing.T, heading, name string) bool {
	t.Helper()
	text, err := os.ReadFile("../docs/http.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, found := strings.Cut(string(text), "\n## "+heading+"\n")
	if !found {
		t.Fatalf("docs/http.md has no section %q", heading)
	}
	_, table, _ := strings.Cut(section, "\n| --- |")
	table, _, _ = strings.Cut(table, "\n\n")
	return regexp.MustCompile("(?m)^\\| [^|]*`" + name + "`").MatchString(table)
}

func TestParametersAreDocumented(t *testing.T) {
	for _, name := range slices.Concat(listParams, batchParams) {
		if !describes(t, "Parameters", name) {
			t.Errorf("docs/http.md does not say what the parameter %s means", name)
		}
	}
}

// example is a path of a route.
func example(rt route) string {
	return strings.NewReplacer("{bucket}", "b", "{key}", "k", "{node}", "n2", "{file}", "app.js", "{user}", "shop", "{token}", "0123456789ab").Replace(rt.path)
}

func TestRoutesRefuseUnknownParameters(t *testing.T) {
	w := newWorld(t, Options{})
	for _, rt := range routes {
		res := w.do(rt.method, example(rt)+"?nope=1", "", "Authorization", "Bearer "+access.OperatorCredential(apitest.Secret, w.clock))
		if rt.anyQuery {
			if res.Code != 200 {
				t.Errorf("%s %s: %d, although it ignores the query", rt.method, rt.path, res.Code)
			}
			continue
		}
		if p := problemOf(t, res); p.Status != 400 || p.Parameter != "nope" || !strings.HasSuffix(p.Detail, "takes "+cmp.Or(strings.Join(rt.params, ", "), "none")) {
			t.Errorf("%s %s: %+v", rt.method, rt.path, p)
		}
	}
	if w.kv.written() > 0 || len(w.Membership.Applied) > 0 {
		t.Error("a request with an unknown parameter changed something")
	}
}

// Each property can be set, is shown, and stands in docs/http.md.
func TestEveryPropertyIsServed(t *testing.T) {
	w := newWorld(t, Options{})
	w.want(200, "PUT", "/buckets/lww", `{"conflict":"lww"}`) // it excludes a type
	const all = `{"r":1,"w":1,"type":"set","ttl":"24h","session":true,"changes":"2h","sloppy":false,"max_size":"1GiB"}`
	answer := w.want(200, "PUT", "/buckets/b", all).Body.Bytes()
	properties := reflect.ValueOf(w.Buckets.Get("b"))
	for i := range properties.NumField() {
		if properties.Field(i).IsZero() && reflect.ValueOf(w.Buckets.Get("lww")).Field(i).IsZero() {
			t.Errorf("set %s by the PUT above", properties.Type().Field(i).Name)
		}
	}
	shown := map[string]any{}
	if err := json.Unmarshal(answer, &shown); err != nil {
		t.Fatal(err)
	}
	if want := properties.NumField() + 1; len(shown) != want { // Version is not shown, the names of the bucket and n are
		t.Errorf("the answer has %d members, want %d: %s", len(shown), want, answer)
	}
	refusal := w.want(400, "PUT", "/buckets/b", `{"x":1}`).Body.String()
	for name := range shown {
		if name != "bucket" && !strings.Contains(refusal, " "+name) {
			t.Errorf("the refusal of an unknown property does not list %s: %s", name, refusal)
		}
		if name != "bucket" && !describes(t, "Bucket properties", name) {
			t.Errorf("docs/http.md does not say what the property %s means", name)
		}
	}
}
