package api

import (
	"bytes"
	"io"
	"net/http"
	"regexp"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/catalog/access"
	"github.com/dunlindb/dunlin/internal/limits/admission"
)

// laneOf returns the lane in which a request waits for its slot. Requests that are not about a bucket's keys share one lane. The caller
// goes on with the returned request.
func (a *api) laneOf(w *recorder, r *http.Request) (admission.Lane, *http.Request) {
	switch path := w.route.path; {
	case path == "/batch":
		return a.batchLane(w, r)
	case isForKeys(path) || w.route.streams:
		if bucket, p := web.BucketOf(r); p == nil {
			return admission.Lane{Bucket: bucket, Read: !writes(r.Method)}, r
		}
	}
	return admission.Lane{}, r
}

// isSmall reports whether a request is about one key, and brings no large body.
func isSmall(r *http.Request) bool {
	return r.PathValue("key") != "" && 0 <= r.ContentLength && r.ContentLength <= maxAhead
}

var bucketMember = regexp.MustCompile(`"bucket"\s*:\s*"([\w.-]{1,128})"`)

// firstBucket returns the first bucket that some bytes of a batch name. It returns "" if there is none, or the sender may not read it.
func firstBucket(s sender, part []byte) string {
	if m := bucketMember.FindSubmatch(part); m != nil && s.must(access.Read, string(m[1])) == nil {
		return string(m[1])
	}
	return ""
}

// batchLane looks for a bucket in the first bytes of a batch. A client that streams its lines, or waits for 100 Continue, may expect an
// error before it sends anything, so its body stays unread while slots are free.
func (a *api) batchLane(w *recorder, r *http.Request) (admission.Lane, *http.Request) {
	lane := admission.Lane{Bulk: true}
	streams := r.ContentLength < 0 || r.Header.Get("Expect") != ""
	if r.ContentLength == 0 || streams && a.admission.Working() < a.admission.Limit() {
		return lane, r
	}
	size := int64(maxAhead)
	if r.ContentLength > 0 {
		size = min(size, r.ContentLength)
	}
	head := make([]byte, size)
	n, _ := r.Body.Read(head) // the batch meets the error again
	lane.Bucket = firstBucket(w.sender, head[:n])
	whole := *r // net/http must keep its own Body
	whole.Body = io.NopCloser(io.MultiReader(bytes.NewReader(head[:n]), r.Body))
	return lane, &whole
}
