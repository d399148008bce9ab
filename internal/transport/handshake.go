package transport

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/ring"
)

// The handshake. The caller C dials the server S:
//
//	C → S  hello  [1, cluster, id, wanted id, nonce, hello]
//	S → C  hello  the same; its wanted id is C's
//	C → S  proof  [2, mac, ""]
//	S → C  proof  [2, mac, verdict]
//	C → S  proof  [2, mac, verdict]
//
// An empty verdict accepts. A mac is HMAC-SHA256, keyed with the secret, of both hellos as they were sent, the
// step and the verdict; both nonces, ids, cluster names and hello bytes are in it, so a proof is good for one
// connection, one direction and one step. Without a secret the key is empty and the macs prove nothing.
// Verify is asked only after the other side's proof, and only a proved verdict is reported to Refused.
//
// If both hellos are marked (see canEncrypt), all that follows them is inside TLS, and the macs cover the binding of the TLS
// connection, too. C proves the secret that it uses for all its calls; S takes each secret that it accepts, and answers with
// the same one. If both hellos have the mark canCompress, each side may compress its frames later.
//
// Instead of any message a side may send a refusal, [3, text], and close: its text is for people, it is not
// proved. Each message is "DNLN", a version and a length before the body; this head and the refusal keep their
// form in every version, so that two releases can tell each other why they do not talk.
const (
	magic            = "DNLN"
	handshakeVersion = 1

	messageHello   = 1
	messageProof   = 2
	messageRefusal = 3

	handshakeTimeout = 5 * time.Second
	maxHello         = 64 << 10
	maxCluster       = 256
	maxMessage       = maxHello + maxCluster + 256
	nonceBytes       = 32
)

// errSecret says no more than it must.
var errSecret = errors.New("the secret does not match")

// refusal is a handshake that ended by a decision, not by a broken connection.
type refusal struct {
	text   string
	theirs bool // the other side decided
	proved bool // and it had proved its identity
}

func (r *refusal) Error() string {
	if r.theirs {
		return "refused by the peer: " + r.text
	}
	return "refused: " + r.text
}

func refuse(format string, args ...any) error { return &refusal{text: fmt.Sprintf(format, args...)} }

// identity is what a node says of itself.
type identity struct {
	cluster string
	id      ring.NodeID
	wanted  ring.NodeID // whom it believes to talk to
	nonce   [nonceBytes]byte
	hello   []byte
}

func (i identity) encode() []byte { return message{kind: messageHello, identity: i}.encode() }

func encodeProof(mac []byte, verdict string) []byte {
	return message{kind: messageProof, mac: [sha256.Size]byte(mac), text: verdict}.encode()
}

func encodeRefusal(text string) []byte {
	return message{kind: messageRefusal, text: bounded(text)}.encode()
}

// message is a handshake message of any kind.
type message struct {
	kind     int
	identity identity
	mac      [sha256.Size]byte
	text     string // of a refusal, or the verdict of a proof
}

// fields are those that a message of m's kind has.
func (m *message) fields() []any {
	i, text := &m.identity, wire.Max(maxText, &m.text)
	switch m.kind {
	case messageHello:
		return []any{messageHello, wire.Max(maxCluster, &i.cluster), &i.id, &i.wanted, &i.nonce, wire.Max(maxHello, &i.hello)}
	case messageProof:
		return []any{messageProof, &m.mac, text}
	}
	return []any{messageRefusal, text}
}

func (m message) encode() []byte { return wire.Marshal(m.fields()...) }

func decodeMessage(b []byte) (m message, err error) {
	d := wire.NewDecoder(b)
	d.Array(6)
	m.kind = d.Count(messageRefusal)
	if d.Err() != nil {
		return m, d.Err()
	}
	err = wire.Unmarshal(b, m.fields()...)
	return m, err
}

func writeMessage(w io.Writer, body []byte) error {
	b := append([]byte(magic), handshakeVersion)
	_, err := w.Write(appendFrame(b, body))
	return err
}

// readMessage reads one message of the wanted kind and returns the body too, for the transcript. A refusal by
// the other side is returned as an error, as is anything unreadable.
func readMessage(r io.Reader, kind int) (message, []byte, error) {
	var head [len(magic) + 1]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return message{}, nil, err
	}
	if string(head[:len(magic)]) != magic {
		return message{}, nil, refuse("this is not the node protocol")
	}
	body, err := readFrame(r, maxMessage)
	if errors.Is(err, wire.ErrMalformed) {
		return message{}, nil, refuse("handshake: %v", err)
	}
	if err != nil {
		return message{}, nil, err
	}
	m, err := decodeMessage(body)
	if err == nil && m.kind == messageRefusal {
		return m, nil, &refusal{text: m.text, theirs: true}
	}
	if v := head[len(magic)]; v != handshakeVersion {
		return m, nil, refuse("node protocol version %d, this node speaks %d", v, handshakeVersion)
	}
	if err != nil {
		return m, nil, refuse("handshake: %v", err)
	}
	if m.kind != kind {
		return m, nil, refuse("handshake message of kind %d where %d was expected", m.kind, kind)
	}
	return m, body, nil
}

// bounded cuts a text to what fits into a message.
func bounded(text string) string {
	if len(text) > maxText {
		return strings.ToValidUTF8(text[:maxText], "")
	}
	return text
}
