package browser

import (
	"fmt"
	"slices"
	"strings"
)

func (b *tab) putKeys(bucket string, keys ...string) {
	b.t.Helper()
	var lines strings.Builder
	for i, key := range keys {
		fmt.Fprintf(&lines, `{"op":"put","bucket":%q,"key":%q,"value":"{\"total\":%d}"}`+"\n", bucket, key, i)
	}
	if results := call(b.t, "POST", b.base+"/batch?timeout=1m", lines.String()); strings.Count(results, `"status":204`) != len(keys) {
		b.t.Fatalf("%.1000s", results)
	}
}

// turn follows a link to another page of keys, and returns the names there.
func (b *tab) turn(link string) []string {
	b.t.Helper()
	b.eval("delete document.querySelector('.page').dataset.ready")
	b.press(link)
	b.await(".page[data-ready] #keys", "")
	return strings.Split(b.text("#keys td a"), "|")
}

func browseFolders(b *tab) {
	var keys, names []string
	for i := range 110 {
		name := fmt.Sprintf("%03d", i)
		switch i {
		case 3, 49, 50: // one request lists fewer keys than such a folder has
			name += "/"
			for j := range 210 {
				keys = append(keys, fmt.Sprint(name, "deep/", j))
			}
		default:
			keys = append(keys, name)
		}
		names = append(names, name)
	}
	b.putKeys("tree", keys...)
	b.open("buckets?bucket=tree", "Buckets")
	b.look("folders")
	for _, step := range []struct {
		link string
		want []string
	}{
		{"#next", names[50:100]}, {"#next", names[100:]}, {"#previous", names[50:100]}, {"#previous", names[:50]},
		{"#last", names[60:]}, {"#previous", names[10:60]}, {"#first", names[:50]},
		{"a.folder", []string{"deep/"}}, {".trail a:nth-child(2)", names[:50]},
	} {
		if got := b.turn(step.link); !slices.Equal(got, step.want) {
			b.t.Fatalf("%s leads to %q, want %q", step.link, got, step.want)
		}
		if keys, values := b.text("#keys a.key"), b.text("#keys .preview"); strings.Count(keys, "|") != strings.Count(values, "|") {
			b.t.Errorf("after %s, the keys %s have the values %s", step.link, keys, values)
		}
	}
}

func openOddNames(b *tab) {
	call(b.t, "PUT", b.base+"/kv/raw/%FF/%FE%0A+%25", "bytes")
	b.open("buckets?bucket=raw", "Buckets")
	if got := b.turn("a.folder"); !slices.Equal(got, []string{"%FE%0A%2B%25"}) {
		b.t.Errorf("the folder has %q", got)
	}
	b.press("a.key")
	b.await(".value pre", "bytes")
	b.eval("delete document.querySelector('.page').dataset.ready")
	b.press("#look")
	b.await(".page[data-ready] .value pre", "bytes")
	b.fill("#text", "other bytes")
	b.press("#write")
	b.await("#outcome", "Written")
	if got := b.stored("raw/%FF/%FE%0A+%25").Value; got != "other bytes" {
		b.t.Errorf("the key holds %q", got)
	}
	b.look("key-not-text")
}

func followFeed(b *tab) {
	b.putKeys("shop", "cart/ann", "cart/bob", "cart/old/1", "cart/saved/1")
	b.open("buckets?bucket=shop&prefix=cart/", "Buckets")
	b.await("#changes", "live")
	call(b.t, "PUT", b.base+"/kv/shop/cart/ann?replace=true", "plums")
	call(b.t, "PUT", b.base+"/kv/shop/elsewhere", "pears")
	b.await("#keys", "plums")
	call(b.t, "DELETE", b.base+"/kv/shop/cart/old/1", "")
	b.await("#changes", "deleted")
	call(b.t, "PUT", b.base+"/kv/shop/cart/cy", "figs")
	b.await("#keys", "figs")
	if got, changes := b.text("#keys td a"), b.text("#changes"); got != "ann|bob|cy|saved/" || strings.Contains(changes, "pears") {
		b.t.Errorf("the folder has %s, and the changes are %s", got, changes)
	}
	b.look("folders-feed")
	if held := b.eval("performance.getEntriesByType('resource').some((r) => r.name.includes('wait='))"); held != "false" {
		b.t.Error("the page has held a request open")
	}

	call(b.t, "PUT", b.base+"/buckets/shop", `{"conflict":"lww"}`) // ends the cursor
	b.await("#changes", "listed the keys again")
	call(b.t, "PUT", b.base+"/buckets/shop", `{"changes":null}`)
	b.await("#changes", "cannot follow the changes")
}
