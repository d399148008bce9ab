package ring

import (
	"fmt"
	"slices"
)

// Strong reports whether the ring's layout names a bucket as strong. It allocates nothing.
func (r *Ring) Strong(bucket string) bool {
	_, found := slices.BinarySearch(r.layout.Strong, bucket)
	return found
}

// HasStrong reports whether the ring's layout names any bucket as strong.
func (r *Ring) HasStrong() bool { return len(r.layout.Strong) > 0 }

// addStrong adds names to the strong buckets, in a slice of its own.
func (l *Layout) addStrong(buckets []string) {
	if len(buckets) == 0 {
		return
	}
	all := slices.Concat(l.Strong, buckets)
	slices.Sort(all)
	l.Strong = slices.Compact(all)
}

func (l Layout) checkStrong() error {
	if n := len(l.Strong); n > MaxStrong {
		return invalid("Strong", "%d strong buckets, at most %d", n, MaxStrong)
	}
	for i, bucket := range l.Strong {
		field := fmt.Sprintf("Strong[%d]", i)
		if err := checkBucketName(field, bucket); err != nil {
			return err
		}
		if i > 0 && l.Strong[i-1] >= bucket {
			return invalid(field, "%q is not above the name before it", bucket)
		}
	}
	return nil
}
