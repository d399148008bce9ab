package storage

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/dunlindb/dunlin/ring"
)

const maxMarkerSize = 64 << 10

// marker is the content of dunlin.json, which is there for people to read too. A marker without the index's files,
// and the other way round, shows that the directory is damaged.
type marker struct {
	Format     int         `json:"format"`
	Node       ring.NodeID `json:"node"`
	Cluster    string      `json:"cluster"`
	Created    time.Time   `json:"created"`
	Store      bool        `json:"store"`      // a store was opened: the index's files must be there
	CleanStop  bool        `json:"clean_stop"` // and closed
	Durability string      `json:"durability"` // of the last run
	// MayHaveLost: a run found that the one before may have lost something, and has not yet marked the partitions.
	MayHaveLost bool `json:"may_have_lost,omitempty"`
	// JournalSeed is what the salts of the journal's segments are made from.
	JournalSeed uint64 `json:"journal_seed,string,omitempty"`
	// TablesFrame: the index's tables have all frames before this one. So the journal may have been collected up to there, and keys reaped. 0: unknown.
	TablesFrame uint64 `json:"tables_frame,string,omitempty"`
	// TablesSegment is the segment in which the tables have that position. Numbers of frames may be used again after a loss, those of segments not.
	TablesSegment uint32 `json:"tables_segment,omitempty"`
	// LossSegment is the latest segment that a start was to begin after it found a loss. A replay that enters it may not see that loss.
	LossSegment uint32 `json:"loss_segment,omitempty"`
	// PassedLossSegment is the latest earlier LossSegment that the tables had reached when a later loss took its place.
	PassedLossSegment uint32 `json:"passed_loss_segment,omitempty"`
	// Upgraded: the index had records in format 1, which are in no frame.
	Upgraded bool `json:"upgraded,omitempty"`
	// RoundsLost: a run may have lost reap rounds, and the node has not yet entered those of the other members.
	RoundsLost bool `json:"rounds_lost,omitempty"`
	// NamesFrame: every record has its name, if the journal reaches this frame and has lost nothing. 0: names may be missing. Earlier
	// releases write no names, and drop this field when they start.
	NamesFrame uint64 `json:"names_frame,string,omitempty"`
	// LogsWhole: the logs of changes have an entry for each change. Earlier releases write none, and drop this field when they start.
	LogsWhole bool `json:"logs_whole,omitempty"`
	// Inherited: this release has taken the directory over from 0.3 or earlier. Earlier releases drop this field when they start.
	Inherited bool `json:"inherited,omitempty"`
	// StateFiles have been saved in state/, so one of them that is missing was lost.
	StateFiles []string `json:"state_files,omitempty"`
	// Checksum is of all other fields. Earlier releases write none.
	Checksum uint64 `json:"checksum,string,omitempty"`
}

// markerSum returns the checksum of an encoded marker. It takes in fields that this release does not know, but no white space.
func markerSum(b []byte) (uint64, error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(b, &fields); err != nil {
		return 0, err
	}
	delete(fields, "checksum")
	sorted, err := json.Marshal(fields)
	return xxhash.Sum64(sorted), err
}

func newMarker(cluster string) (marker, error) {
	node, err := newNodeID()
	if err != nil {
		return marker{}, err
	}
	return marker{
		Format: FormatLong, Node: node, Cluster: cluster,
		Created: time.Now().UTC().Truncate(time.Second),
	}, nil
}

func (m marker) identity() Identity {
	clean := m.CleanStop || !m.Store
	unsynced := !clean && m.Durability != Fsync.String()
	return Identity{
		Node: m.Node, Cluster: m.Cluster, Fresh: !m.Store,
		CleanStop: clean, Unsynced: unsynced,
		MayHaveLost: m.MayHaveLost || unsynced || !clean && m.Format == 1, // badger takes damage of its logs for their end
	}
}

func (m marker) encode() ([]byte, error) {
	b, err := json.Marshal(m)
	if err != nil {
		return nil, err
	}
	if m.Checksum, err = markerSum(b); err != nil {
		return nil, err
	}
	return json.MarshalIndent(m, "", "  ")
}

func (m marker) write(dir string) error {
	b, err := m.encode()
	if err != nil {
		return fmt.Errorf("encode %s: %w", markerName, err)
	}
	return writeFile(filepath.Join(dir, markerName), append(b, '\n'))
}

func readMarker(dir string) (m marker, found bool, err error) {
	path := filepath.Join(dir, markerName)
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return marker{}, false, nil
	}
	if err != nil {
		return marker{}, false, unusable(dir, err)
	}
	damaged := func(cause error) error {
		return fmt.Errorf("%w: %s cannot be read (%w); %s", ErrDamaged, path, cause, putBack)
	}
	if info.Size() > maxMarkerSize {
		return marker{}, false, damaged(fmt.Errorf("%d bytes, at most %d", info.Size(), maxMarkerSize))
	}
	b, err := os.ReadFile(path)
	if err != nil {
		return marker{}, false, unusable(dir, err)
	}
	// The format first: a newer release may have changed the other fields.
	var head struct {
		Format int `json:"format"`
	}
	if err := json.Unmarshal(b, &head); err != nil {
		return marker{}, false, damaged(err)
	}
	if head.Format > FormatShort {
		return marker{}, false, fmt.Errorf("%w: %s has format %d, this release knows %d; use a newer release",
			ErrFormat, dir, head.Format, FormatShort)
	}
	if err := json.Unmarshal(b, &m); err != nil {
		return marker{}, false, damaged(err)
	}
	if sum, err := markerSum(b); m.Checksum != 0 && (err != nil || sum != m.Checksum) {
		return marker{}, false, damaged(errors.New("it does not match its checksum"))
	}
	if m.Format < 1 || m.Node.IsZero() {
		return marker{}, false, damaged(errors.New("format or node is missing"))
	}
	return m, true, nil
}

// Formats of a data directory. Open reads all of them, and takes a directory of format 1 to format 2.
const (
	// FormatLong has a journal and long records. Releases 0.1 to 0.4 read and write it.
	FormatLong = 2
	// FormatShort may also have short records, which those releases would take for damage. So they refuse the directory.
	FormatShort = 3
)

// ErrFormatLowered means that Options.Format is below the format of the directory.
var ErrFormatLowered = errors.New("a data directory cannot return to an earlier format")

// chooseFormat returns the format that the directory has once a store is open in it. wanted is Options.Format.
func (d *Dir) chooseFormat(wanted int) (int, error) {
	present := max(d.marked().Format, FormatLong)
	switch {
	case wanted == 0 && d.Identity().Fresh:
		return FormatShort, nil
	case wanted != 0 && wanted < present:
		return 0, fmt.Errorf("%w: %s has format %d", ErrFormatLowered, d.path, present)
	}
	return max(wanted, present), nil
}

// adopt durably gives a directory of format 1 FormatLong, before there is a journal. Releases that know no journal refuse the directory
// from then on: the next start with a journal would lose what they wrote.
func (d *Dir) adopt() error {
	if d.marked().Format >= FormatLong {
		return nil
	}
	return d.mark(func(m *marker) { m.Format = FormatLong })
}

// Inherited reports whether this release has taken the directory over from 0.3 or earlier, so that the operator may rely on the defaults
// of those releases. Call it after a Store was opened.
func (d *Dir) Inherited() bool { return d.marked().Inherited }

// EndInheritance durably makes Inherited false.
func (d *Dir) EndInheritance() error {
	return d.mark(func(m *marker) { m.Inherited = false })
}

// noticeInheritance is for a store whose position in the journal was not saved by a release with names. If dunlin.json does not
// vouch for the names either, a release without them has run last. Neither sign is enough alone: a rebuild clears NamesFrame, too.
func (d *Dir) noticeInheritance() error {
	if m := d.marked(); !m.Store || m.NamesFrame != 0 || m.Inherited {
		return nil
	}
	return d.mark(func(m *marker) { m.Inherited = true })
}

// vouchForNames durably sets marker.NamesFrame.
func (d *Dir) vouchForNames(frame uint64) error {
	if d.marked().NamesFrame == frame {
		return nil
	}
	return d.mark(func(m *marker) { m.NamesFrame = frame })
}
