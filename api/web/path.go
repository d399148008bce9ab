package web

import (
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/dunlindb/dunlin/internal/catalog/buckets"
)

// BucketOf reads and checks the variable {bucket} of the path.
func BucketOf(r *http.Request) (string, *Problem) {
	bucket, err := url.PathUnescape(r.PathValue("bucket"))
	if err != nil {
		return "", BadParameter("bucket", "the path cannot be read: "+err.Error())
	}
	return bucket, CheckBucket(bucket)
}

// CheckBucket refuses an invalid name of a bucket.
func CheckBucket(bucket string) *Problem {
	if bucket == "" {
		return BadParameter("bucket", "no bucket is named; a key is at /kv/{bucket}/{key}")
	}
	if err := buckets.CheckName(bucket); err != nil {
		return BadParameter("bucket", err.Error())
	}
	return nil
}

// plainPrefix matches a path whose segments need no escaping. No segment is empty, since "//" would begin another host's name.
var plainPrefix = regexp.MustCompile(`^(/[\w.~%-]+){1,16}$`)

// Link returns the path by which the client of r reaches a path of this node. A proxy that serves the node under a prefix names it
// in X-Forwarded-Prefix. Link ignores a prefix that is no plain path.
func Link(r *http.Request, path string) string {
	if prefix := strings.TrimSuffix(r.Header.Get("X-Forwarded-Prefix"), "/"); prefix != "" && plainPrefix.MatchString(prefix) {
		return prefix + path
	}
	return path
}
