package e2e

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os/exec"
	"strconv"
	"strings"

	"github.com/dunlindb/dunlin/client"
)

// tableOperation is the request that an operation in docs/availability.md stands for.
type tableOperation struct {
	verb   string
	query  string
	header string // a name; the value depends on the key
	absent bool   // the key was never written
}

var tableOperations = map[string]tableOperation{
	"GET":                   {verb: "GET"},
	"GET with r=1":          {verb: "GET", query: "r=1"},
	"GET with sloppy=false": {verb: "GET", query: "sloppy=false"},
	"GET of an absent key":  {verb: "GET", absent: true},

	"PUT":                         {verb: "PUT"},
	"PUT with w=1":                {verb: "PUT", query: "w=1"},
	"PUT with replace=true":       {verb: "PUT", query: "replace=true"},
	"PUT with sloppy=false":       {verb: "PUT", query: "sloppy=false"},
	"PUT with an Idempotency-Key": {verb: "PUT", header: "Idempotency-Key"},
	"PUT with If-Match":           {verb: "PUT", header: "If-Match"},

	"PUT with If-Match and an Idempotency-Key": {verb: "PUT", header: "If-Match Idempotency-Key"},
	"PUT of an absent key with If-None-Match":  {verb: "PUT", header: "If-None-Match", absent: true},
	"PUT of an absent key":                     {verb: "PUT", query: "replace=true", absent: true},

	"DELETE":                  {verb: "DELETE"},
	"DELETE with a context":   {verb: "DELETE", header: "Dunlin-Context"},
	"DELETE of an absent key": {verb: "DELETE", absent: true},

	"put in a batch":   {verb: "batch", query: "replace=true"},
	"add":              {verb: "add"},
	"remove":           {verb: "remove"},
	"listing":          {verb: "list"},
	"listing with r=1": {verb: "list", query: "r=1"},
}

// tableTools send one request, and return the status of its answer with a text for the log. The status 0 stands for no answer.
var tableTools = map[string]func(*outageCluster, tableOperation, *cellTrial) (int, string){
	"curl": (*outageCluster).sendByCurl,
	"go":   (*outageCluster).sendByClient,
}

// typedChanges are the bodies of the changes, by bucket and verb. A removal names what valueForBucket has stored.
var typedChanges = map[string]map[string]string{
	"set":      {"add": `{"add":["2"]}`, "remove": `{"remove":["1"]}`},
	"document": {"add": `{"m":2}`, "remove": `{"n":null}`},
}

func valueForBucket(bucket string, n int) string {
	return fmt.Sprintf(cmp.Or(map[string]string{"set": `["%d"]`, "document": `{"n":%d}`}[bucket], "%d"), n)
}

// headers returns the operation's header, if it has one.
func (op tableOperation) headers(x *cellTrial) map[string]string {
	if op.header == "" {
		return nil
	}
	values := map[string]string{
		"Idempotency-Key": client.NewIdempotencyKey(), "If-Match": x.before.ETag, "If-None-Match": "*", "Dunlin-Context": x.before.Context,
	}
	headers := map[string]string{}
	for name := range strings.FieldsSeq(op.header) {
		headers[name] = cmp.Or(values[name], "missing") // an empty header would be left out unnoticed
	}
	return headers
}

func (c *outageCluster) sendByCurl(op tableOperation, x *cellTrial) (int, string) {
	method, path, body := op.verb, "/kv/"+x.bucket+"/"+x.key, ""
	switch op.verb {
	case "PUT":
		body = valueForBucket(x.bucket, 2)
	case "list":
		method, path = "GET", "/kv/"+x.bucket
	case "batch":
		method, path, body = "POST", "/batch", fmt.Sprintf(`{"op":"put","bucket":%q,"key":%q,"value":"2"}`, x.bucket, x.key)
	case "add", "remove":
		method, body = "POST", typedChanges[x.bucket][op.verb]
		switch x.bucket {
		case "counter":
			op.query = "add=1"
		case "document":
			method = "PATCH"
		}
	}
	args := []string{"-sS", "--noproxy", "*", "--max-time", "60", "-w", "%{http_code}", "-X", method, c.url + path + "?" + op.query}
	if body != "" {
		args = append(args, "--data-binary", body)
	}
	for name, value := range op.headers(x) {
		args = append(args, "-H", name+": "+value)
	}
	out, err := exec.CommandContext(c.t.Context(), "curl", args...).CombinedOutput()
	if err != nil {
		return 0, fmt.Sprintf("%v: %s", err, out)
	}
	answer := out[:len(out)-3]
	status, _ := strconv.Atoi(string(out[len(answer):]))
	if op.verb == "batch" {
		var line struct{ Status int }
		_ = json.Unmarshal(answer, &line) // anything else leaves 0
		status = line.Status
	}
	return status, string(answer)
}

func (c *outageCluster) sendByClient(op tableOperation, x *cellTrial) (int, string) {
	err := c.callClient(op, x)
	if p, ok := errors.AsType[*client.Problem](err); ok {
		return p.Status, p.Error()
	} else if err != nil {
		return 0, err.Error()
	}
	return http.StatusOK, ""
}

func (c *outageCluster) callClient(op tableOperation, x *cellTrial) error {
	q, err := url.ParseQuery(op.query)
	if err != nil {
		return err
	}
	ctx, b, h, value := c.t.Context(), c.once.Bucket(x.bucket), op.headers(x), []byte(valueForBucket(x.bucket, 2))
	opt := client.Write{
		W: q.Get("w"), Replace: q.Has("replace"), Strict: q.Has("sloppy"),
		IdempotencyKey: h["Idempotency-Key"], IfMatch: h["If-Match"], IfNoneMatch: h["If-None-Match"], Context: h["Dunlin-Context"],
	}
	switch change := json.RawMessage(typedChanges[x.bucket][op.verb]); {
	case op.verb == "GET":
		_, err = b.Get(ctx, x.key, client.Read{R: q.Get("r"), Strict: opt.Strict})
	case op.verb == "PUT":
		_, err = b.Put(ctx, x.key, value, opt)
	case op.verb == "DELETE":
		_, err = b.Delete(ctx, x.key, opt)
	case op.verb == "list":
		_, err = b.List(ctx, client.List{R: q.Get("r")})
	case op.verb == "batch":
		var results []client.Result
		results, err = c.once.Batch(ctx, []client.Op{{Op: "put", Bucket: x.bucket, Key: x.key, Value: value}}, client.Batch{Write: opt})
		if err == nil && results[0].Problem != nil {
			err = results[0].Problem
		}
	case x.bucket == "counter":
		_, _, err = b.Add(ctx, x.key, 1, opt)
	case x.bucket == "document":
		_, err = b.Patch(ctx, x.key, change, opt)
	default:
		var elements client.SetChange
		if err = json.Unmarshal(change, &elements); err == nil {
			_, err = b.ChangeSet(ctx, x.key, elements, opt)
		}
	}
	return err
}
