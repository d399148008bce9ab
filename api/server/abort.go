package server

import (
	"context"
	"net/http"
	"time"
)

// stuckWrite is how long a write to a connection must have lasted to show that the client reads none of its HTTP/2 streams.
const stuckWrite = time.Second

// AbortAnswer makes all writes of an answer fail, also one that is under way. The client sees a reset connection or a reset stream.
// ctx is the request's context. Any goroutine may call AbortAnswer until the handler returns.
func AbortAnswer(ctx context.Context, w http.ResponseWriter) {
	past := time.Unix(1, 0)
	_ = http.NewResponseController(w).SetWriteDeadline(past) // not every writer can
	c, ok := ctx.Value(callerKey{}).(*caller)
	if !ok || c.conn == nil || ctx.Value(streamKey{}) != nil && !c.conn.stuck() {
		return
	}
	if tcp, ok := c.conn.Conn.(interface{ SetLinger(int) error }); ok {
		_ = tcp.SetLinger(0) // or the kernel keeps the unsent bytes after Close
	}
	c.conn.aborted.Store(true)
	_ = c.conn.SetDeadline(past)
}

// stuck reports whether a Write has been under way for stuckWrite.
func (c *clientConn) stuck() bool {
	since := c.writing.Load()
	return since != 0 && time.Since(c.limit.began)-time.Duration(since) >= stuckWrite
}
