package transport

import (
	"bytes"
	"errors"
	"io"

	"github.com/klauspost/compress/zstd"
)

const (
	// canCompress is in the nonce of every hello of a node with Options.Compress, before the place of canEncrypt. Older releases take
	// it for random bytes.
	canCompress   = "DNLN-ZST"
	canCompressAt = nonceBytes - len(canEncrypt) - len(canCompress)

	// The windows say how far back a compressed stream may refer. Readers refuse larger ones, so raising them takes a new mark.
	callWindow   = 4 << 20
	answerWindow = 1 << 20 // most reads stay in their region
)

// compressFrame is the last plain frame of a direction. All that follows it is one zstd stream of frames.
var compressFrame = encodeControl(kindCompress)

func (i *identity) markCompression() { copy(i.nonce[canCompressAt:], canCompress) }

func (i *identity) compresses() bool {
	return bytes.HasPrefix(i.nonce[canCompressAt:], []byte(canCompress))
}

// Route describes the way to one peer.
type Route struct {
	// Far is true if bytes to the peer are worth compressing.
	Far bool
	// Sent is called with the size of each write to the peer, after compression and before encryption. It must be fast, and may be nil.
	Sent func(bytes int)
}

// sender writes the frames of one connection, plain or compressed. Only the connection's writer refers to it, so its memory is
// released when the connection ends.
type sender struct {
	conn   io.Writer
	window int                  // 0: compression was not agreed
	lookup func() (Route, bool) // nil once the route is known
	route  Route

	encoder *zstd.Encoder // nil while frames are plain
	encoded bytes.Buffer
}

// prepare looks up the route until it is known, and then begins to compress if the peer is far. It must be called between frames.
func (s *sender) prepare() (err error) {
	if s.lookup == nil {
		return nil
	}
	route, known := s.lookup()
	if !known {
		return nil
	}
	s.route, s.lookup = route, nil
	if !route.Far || s.window == 0 {
		return nil
	}
	s.encoded.Write(appendFrame(nil, compressFrame)) // leaves with the next Write
	s.encoder, err = zstd.NewWriter(&s.encoded,
		zstd.WithEncoderLevel(zstd.SpeedDefault), // the fastest level forgets most of the window
		zstd.WithWindowSize(s.window), zstd.WithLowerEncoderMem(true),
		zstd.WithEncoderConcurrency(1), // starts no goroutine
		zstd.WithEncoderCRC(false),     // a checksum would come at the end of the stream, which has none
	)
	return err
}

// write sends b with one Write to the connection. It holds nothing back.
func (s *sender) write(b []byte) error {
	if s.encoder != nil {
		defer s.encoded.Reset()
		if _, err := s.encoder.Write(b); err != nil {
			return err
		}
		if err := s.encoder.Flush(); err != nil {
			return err
		}
		b = s.encoded.Bytes()
	}
	n, err := s.conn.Write(b)
	if s.route.Sent != nil {
		s.route.Sent(n)
	}
	return err
}

// receiver reads the frames of one connection, plain or compressed. Only the connection's reader refers to it, so its memory is
// released when the connection ends.
type receiver struct {
	from       io.Reader
	limit      int // bytes of a frame, uncompressed
	window     int // 0: compression was not agreed
	compressed bool
}

// next returns the body of the next frame.
func (r *receiver) next() ([]byte, error) {
	b, err := readFrame(r.from, r.limit)
	if r.compressed {
		if errors.Is(err, io.ErrUnexpectedEOF) {
			err = io.EOF // a peer closes the connection without ending its stream
		}
		return b, err
	}
	if err != nil || r.window == 0 || !bytes.Equal(b, compressFrame) {
		return b, err
	}
	// With a concurrency of 1, the decoder starts no goroutine, reads no further than it must, and needs no Close.
	r.from, err = zstd.NewReader(r.from,
		zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(uint64(r.window)))
	if err != nil {
		return nil, err
	}
	r.compressed = true
	return r.next()
}
