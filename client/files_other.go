//go:build !unix

package client

import "math"

func openFileLimit() uint64 { return math.MaxUint64 }
