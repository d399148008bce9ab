package e2e

// job is a row of the table that TestReleasedJobs runs. Its scripts must be valid for each release that the test compares.
//
// The scripts run in bash with -e and pipefail, after testdata/released/prelude.sh. A job has a directory of its own, and the buckets
// $B and $COPY. The test compares the exit code of run, the text that run writes to the file seen, and the data of both buckets.
type job struct {
	name      string
	kinds     string // names of bucketKinds, separated by spaces. The job runs for each, as name/kind. Empty: one plain bucket
	setup     string // runs once
	run       string // runs in each round
	meanwhile string // what the application does between the rounds. Empty: it sets ann to 70, and deletes bob
	alone     bool   // the job also runs while two nodes of three are down
	midway    bool   // a failed run stops at a random record, so the test compares only its exit code
}

// bucketKinds has the properties of $B, and the format with which the prelude makes a value of a number.
var bucketKinds = map[string]struct{ properties, format string }{
	"plain":    {"", "%d"},
	"lww":      {`{"conflict":"lww"}`, "%d"},
	"ttl":      {`{"ttl":"24h"}`, "%d"},
	"small":    {`{"n":2,"r":1,"w":1}`, "%d"},
	"strong":   {`{"consistency":"strong"}`, "%d"},
	"counter":  {`{"type":"counter"}`, "%d"},
	"set":      {`{"type":"set"}`, `["%d"]`},
	"document": {`{"type":"document"}`, `{"n":%d}`},
}

const allKinds = "plain lww ttl small strong counter set document"

// freshJobs run on a new cluster.
var freshJobs = []job{
	{name: "put", kinds: allKinds, run: `dunlin kv put $B ann "$(value 1)"; dunlin kv put $B bob "$(value 2)"`},
	{name: "read", kinds: allKinds, setup: "fill", run: `dunlin kv get $B ann --strict >seen; dunlin kv ls $B >>seen`},
	{name: "rm", kinds: allKinds, setup: "fill", run: `dunlin kv rm $B ann`},
	{name: "get-deleted", setup: "fill", run: `dunlin kv get $B bob >seen`},
	{name: "put-blind", kinds: "plain lww", run: `dunlin kv put $B ann 1 --blind; dunlin kv get $B ann`},
	{name: "put-ttl", run: `printf 1 | dunlin kv put $B bob - --ttl 1h`},
	{name: "put-all", run: `dunlin kv put $B bob 1 --w all`},
	{name: "put-w1", kinds: "plain lww", alone: true, run: `dunlin kv put $B ann 1 --w 1 --r 1`},
	{name: "put-empty-context", setup: "fill", run: `dunlin kv put $B ann 1 --context ''`, meanwhile: "fill"},
	{name: "add", kinds: "counter strong", run: `dunlin kv add $B ann 5 >seen; dunlin kv add $B eve 1 --idempotency-key one`},
	{name: "change-set", kinds: "set", setup: "fill", run: `dunlin kv change-set $B ann --add tea --remove 100 >seen`},
	{name: "patch", kinds: "document", setup: "fill", run: `dunlin kv patch $B ann '{"n":null,"tea":2}' >seen`},

	{name: "curl", kinds: allKinds, setup: "fill", run: `http PUT /kv/$B/ann -d "$(value 1)"; http DELETE /kv/$B/bob; http GET /kv/$B`},
	{name: "curl-create", kinds: "plain strong", run: `http PUT /kv/$B/ann -d 1 -H 'If-None-Match: *'`},
	{name: "curl-batch", run: `http POST /batch --data-binary '{"op":"put","bucket":"'$B'","key":"bob","value":"1"}'`},
	{name: "curl-put-w1", kinds: "counter set document", alone: true, run: `http PUT "/kv/$B/ann?w=1" -d "$(value 1)"`},
	{name: "curl-remove-w1", kinds: "set", alone: true, run: `http POST "/kv/$B/ann?w=1" -d '{"remove":["70"],"add":["tea"]}'`},
	{name: "curl-patch-w1", kinds: "document", alone: true, run: `http PATCH "/kv/$B/ann?w=1" -d '{"n":null,"tea":2}'`},
	{name: "curl-delete-w1", kinds: "plain counter", alone: true, setup: "fill", run: `http DELETE "/kv/$B/ann?w=1"`},
	{name: "host-private", run: `for host in n1 db.lan db.home.arpa db.consul; do http GET /kv/$B -H "Host: $host"; done`, meanwhile: ":"},
	{name: "host-probes", run: `for path in /livez /readyz; do http GET $path -H 'Host: db.example.com'; done`, meanwhile: ":"},
	{name: "host-public", run: `for path in /kv/$B /metrics; do http GET $path -H 'Host: db.example.com'; done`, meanwhile: ":"},

	{name: "bucket-set", run: `dunlin bucket set $B conflict=lww w=1; dunlin bucket show $B | jq -r .conflict >seen`},
	{name: "bucket-same-type", kinds: "counter", run: `http PUT /buckets/$B -d '{"type":"counter"}'; dunlin bucket set $B type=counter`},
	{name: "bucket-same-consistency", kinds: "strong", run: `dunlin bucket set $B consistency=strong`},
	{name: "bucket-new-type", run: `http PUT /buckets/$B-$ROUND -d '{"type":"counter"}'`, meanwhile: ":"},
	{name: "bucket-rm", kinds: "plain small counter", setup: "fill", run: `dunlin bucket rm $B --yes`},
	{name: "empty-url", run: `unshare --net bash "$TESTDATA/empty-url.sh"`, meanwhile: ":"},

	{name: "import", kinds: allKinds, setup: "records >f", run: `dunlin import $B f --give-up 5s`},
	{name: "import-csv", setup: `printf 'id;n\nann;100\nbob;200\n' >f`, run: `dunlin load f --bucket $B --key-field id`},
	{name: "import-stdin", kinds: "lww", run: `records | dunlin import $B -`},
	{name: "import-new-keys", kinds: "plain small", setup: "fill", midway: true,
		run: `{ echo key,value; seq -f "$ROUND%g,1" 4; } | dunlin import $B - --give-up 5s`},
	{name: "import-continued", kinds: "lww", setup: "records >f", run: `dunlin import $B f; echo '{"key":"eve","value":3}' >>f`},
	{name: "import-restart", kinds: "plain lww", setup: "records >f", run: `dunlin import $B f --restart`},
	{name: "import-after-rm", setup: "records >f", run: `dunlin import $B f`, meanwhile: `dunlin bucket rm $B --yes`},
	{name: "import-mixed-ids", setup: `printf '%s\n' '{"_id":1,"v":"a"}' '{"_id":{"$oid":"0a"},"v":"b"}' >f`,
		run: `dunlin import $B f --key-field _id --value-field v`, meanwhile: ":"},
	{name: "import-empty-expires", kinds: "ttl", setup: `printf 'key,value,expires\na,1,\n' >f`, run: `dunlin import $B f`, meanwhile: ":"},
	{name: "export", kinds: allKinds, setup: "fill", run: `dunlin export $B | jq -r '.key, .value' >seen`},
	{name: "export-csv", setup: `fill; dunlin bucket set $COPY conflict=lww`, run: `dunlin export $B --format csv | dunlin import $COPY -`},

	{name: "backup", kinds: allKinds, setup: "fill", run: `dunlin backup f --bucket $B; saved f`},
	{name: "backup-r1", kinds: "small", setup: "fill", run: `dunlin backup f --bucket $B --r 1; saved f`},
	{name: "backup-emptied", setup: `dunlin kv put $B bob 1`, run: `dunlin backup f --bucket $B; saved f`, meanwhile: `dunlin kv rm $B bob`},
	{name: "backup-prefix", setup: "fill", run: `dunlin backup f --bucket $B --prefix b; saved f`},
	{name: "backup-scratch", setup: `fill; dunlin kv put $COPY eve 1`, meanwhile: ":",
		run: `for b in $B $COPY; do dunlin backup f --bucket $b; saved f; done`},
	{name: "backup-latest", setup: "fill", run: `dunlin backup latest --bucket $B; saved ./latest`, meanwhile: ":"},
	{name: "backup-pipe", setup: "fill", run: `dunlin backup - --bucket $B | dunlin restore - --into $COPY --existing replace`},
	{name: "restore", kinds: allKinds, setup: "fill; save", run: `dunlin restore f --existing replace`},
	{name: "restore-keep", setup: "fill; save", run: `dunlin restore f --existing keep`},
	{name: "restore-into", setup: "fill; save", run: `dunlin restore f --into $COPY`},
	{name: "restore-into-new", kinds: "lww small counter", setup: "fill; save", meanwhile: ":",
		run: `dunlin restore f --into $B-$ROUND; dunlin kv ls $B-$ROUND | wc -l >seen`},
	{name: "restore-into-ttl", setup: `fill; save; dunlin bucket set $COPY ttl=24h`, meanwhile: ":",
		run: `dunlin restore f --into $COPY --existing replace`},

	{name: "lock", kinds: "strong", run: `dunlin lock $B job -- dunlin kv add $B ann 1 >seen
		dunlin lock $B job -- sh -c 'test $DUNLIN_FENCE -gt 0 && exit 7' || echo $? >>seen
		dunlin lock $B job -- dunlin lock $B job --wait 0 -- true || echo $? >>seen`},
}

// upgradedJobs run after an upgrade from the oldest compared release, which has run their setup.
// These jobs may use the whole cluster, so each bucket here must keep its quorum while a node is down.
var upgradedJobs = []job{
	{name: "status", run: `dunlin status; dunlin bucket ls; dunlin kv ls`},
	{name: "upgraded-host-public", run: `for path in /kv/$B /metrics; do http GET $path -H 'Host: db.example.com'; done`, meanwhile: ":"},
	{name: "upgraded-import", kinds: "lww", setup: `records >f; dunlin import $B f; application`, run: `dunlin import $B f`},
	{name: "upgraded-same-type", kinds: "counter", run: `[ $ROUND != down ] || http PUT /buckets/$B -d '{"type":"counter"}'`},
	{name: "upgraded-restore", kinds: "plain strong counter", setup: "fill; save", run: `dunlin restore f --existing replace`},
	{name: "nightly", setup: "fill; dunlin backup f", run: `dunlin backup f --restart --rate 20MiB; copy_from f`},
	{name: "nightly-r1", setup: "fill; dunlin backup f --r 1", run: `dunlin backup f --r 1; copy_from f`, meanwhile: ":"},
	{name: "nightly-token", setup: `fill; dunlin user add $B --read '*' >token`, run: `as_user backup f; copy_from f`, meanwhile: ":"},
	{name: "user-add", run: `dunlin user add $B --write $B >token; as_user kv put $B bob 1`},
	{name: "user-rotate", setup: `dunlin user add $B --write $B >token`, run: `dunlin user revoke $B
		as_user kv put $B eve 1 || echo refused >seen; dunlin user token $B >token; as_user kv put $B bob 1`},
	{name: "user-rights", run: `dunlin user add $B --write $B >token; dunlin user set $B --read $B
		as_user kv put $B bob 1 || echo refused >seen; dunlin user ls; dunlin user rm $B`},
}
