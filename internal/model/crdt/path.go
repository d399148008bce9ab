package crdt

import (
	"strings"
	"unicode/utf8"
)

// A path is a sequence of names, each followed by a zero byte. Within a name, the bytes 0 and 1 are escaped. So paths sort as
// their names do, and the paths below an object directly follow the object's own, which is their prefix.
const endOfName = "\x00"

var (
	escapeName   = strings.NewReplacer("\x00", "\x01\x01", "\x01", "\x01\x02")
	unescapeName = strings.NewReplacer("\x01\x01", "\x00", "\x01\x02", "\x01")
)

// childPath returns the path of a name in the object at parent. The parent of top-level names is "".
func childPath(parent, name string) string { return parent + escapeName.Replace(name) + endOfName }

// childName is the inverse of childPath. The path must be below parent; ok is false if it is deeper than a child.
func childName(parent, path string) (name string, ok bool) {
	name, deeper, _ := strings.Cut(path[len(parent):], endOfName)
	if strings.Contains(name, "\x01") {
		name = unescapeName.Replace(name)
	}
	return name, deeper == ""
}

// pathDepth returns the number of names in a path, or -1 if childPath cannot have made it.
func pathDepth(path string) int {
	if path != "" && !strings.HasSuffix(path, endOfName) || !utf8.ValidString(path) {
		return -1
	}
	depth := 0
	for i := 0; i < len(path); i++ {
		switch path[i] {
		case 0:
			depth++
		case 1:
			if i++; path[i] != 1 && path[i] != 2 {
				return -1
			}
		}
	}
	return depth
}
