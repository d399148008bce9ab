package api

import (
	"bytes"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dunlindb/dunlin/internal/limits/budget"
)

const (
	// spoolChunk is the size of one write to the client. A spool always has room for one chunk.
	spoolChunk = 16 << 10
	// spoolPatience is how long a full spool waits for a client that is still sending.
	spoolPatience = 10 * time.Second
)

// spool holds the results of a batch until the client takes them. Many clients read no answer before they have sent the whole
// request, so the batch must go on reading lines while its results wait.
//
// One goroutine calls Write and then close. Another one calls sendTo.
type spool struct {
	limit, nodeLimit int
	byNode           *atomic.Int64 // the bytes in all spools of the node

	added, taken chan struct{} // wake sendTo and Write

	mu       sync.Mutex
	chunks   [][]byte
	size     int
	claim    budget.Claim // holds size
	download *budget.Client
	holding  bool // sendTo sends nothing yet
	received bool // the whole request has arrived
	gaveUp   bool // the spool was full, and the client took nothing
	closed   bool
	err      error // of sending
}

// newSpool returns a spool for the answer to r.
//
// nginx stops sending a request when the answer begins. So if the request has a length, the answer begins only when the request has
// arrived or the spool is full. A client that gives no length may wait for a result before it sends the next line.
func (a *api) newSpool(r *http.Request, upload, download *budget.Client) *spool {
	s := &spool{
		limit: a.opt.MaxHeld, nodeLimit: a.maxHeldByNode(), byNode: &a.spooled, claim: a.budget.Claim(upload), download: download,
		holding: true, added: make(chan struct{}, 1), taken: make(chan struct{}, 1),
	}
	if r.ContentLength <= 0 {
		s.beginAnswer()
	}
	return s
}

// maxHeldByNode bounds the bytes in all spools of the node.
func (a *api) maxHeldByNode() int { return max(a.opt.MaxHeld, a.opt.Memory/3) }

// beginAnswer lets sendTo send. From then on, the results wait for the client to read, and no longer for it to send.
func (s *spool) beginAnswer() {
	s.holding = false
	s.claim.SetClient(s.download)
	wake(s.added)
}

func (s *spool) setOwner(bucket string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.claim.SetOwner(bucket)
}

// holdsBack reports whether the spool has results that may stay until the batch has read further lines.
func (s *spool) holdsBack() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.received && s.size > 0
}

func wake(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// watch returns a reader of body that informs the spool of the body's end.
func (s *spool) watch(body io.Reader) io.Reader { return watchedBody{body, s} }

type watchedBody struct {
	body  io.Reader
	spool *spool
}

func (b watchedBody) Read(p []byte) (int, error) {
	n, err := b.body.Read(p)
	if s := b.spool; err != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.received = true
		s.beginAnswer()
	}
	return n, err
}

// Write adds results. It waits while the spool is full, unless the spool has given up.
func (s *spool) Write(b []byte) (written int, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for written < len(b) {
		for s.full() && !s.gaveUp && s.err == nil {
			s.awaitRoom()
		}
		if s.err != nil {
			return written, s.err
		}
		chunk := bytes.Clone(b[written:min(len(b), written+spoolChunk)])
		s.chunks = append(s.chunks, chunk)
		s.resize(len(chunk))
		written += len(chunk)
		wake(s.added)
	}
	return written, nil
}

func (s *spool) full() bool {
	return s.size >= spoolChunk && (s.received || s.size >= s.limit || s.byNode.Load() >= int64(s.nodeLimit))
}

func (s *spool) resize(by int) {
	s.size += by
	s.claim.Set(s.size)
	s.byNode.Add(int64(by))
}

// awaitRoom starts the answer, and waits until the client takes a chunk. It releases the lock meanwhile.
func (s *spool) awaitRoom() {
	s.beginAnswer()
	s.mu.Unlock()
	late := false
	select {
	case <-s.taken:
	case <-time.After(spoolPatience):
		late = true
	}
	s.mu.Lock()
	s.gaveUp = late && !s.received && s.full()
}

// stalled reports whether the client and the batch wait for each other. The batch must then start no further operation, and read
// the rest of the request, so that the client begins to read.
func (s *spool) stalled() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.gaveUp
}

// close ends the results.
func (s *spool) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	s.beginAnswer()
}

// sendTo sends the results until the spool is closed and empty, or until sending fails. It calls finishHeader just before the header goes out.
func (s *spool) sendTo(w http.ResponseWriter, finishHeader func(http.Header)) error {
	for first := true; ; first = false {
		chunk, more := s.next()
		if chunk == nil {
			return nil
		}
		if first {
			finishHeader(w.Header())
		}
		_, err := w.Write(chunk)
		if err == nil && !more {
			err = http.NewResponseController(w).Flush()
		}
		if err != nil {
			s.fail(err)
			return err
		}
	}
}

// next waits for a chunk to send, and reports whether more are ready. After the last chunk it returns nil.
func (s *spool) next() (chunk []byte, more bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.holding || len(s.chunks) == 0 {
		if s.closed {
			return nil, false
		}
		s.mu.Unlock()
		<-s.added
		s.mu.Lock()
	}
	chunk, s.chunks[0] = s.chunks[0], nil
	s.chunks = s.chunks[1:]
	s.resize(-len(chunk))
	wake(s.taken)
	return chunk, len(s.chunks) > 0
}

// fail drops the results, and makes Write return err.
func (s *spool) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err, s.chunks = err, nil
	s.resize(-s.size)
	wake(s.taken)
}
