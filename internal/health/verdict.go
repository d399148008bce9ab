package health

import (
	"fmt"
	"strings"
	"time"
)

// Sickness names what is wrong with a node. Programs read these words, so they never change.
type Sickness string

// The sicknesses.
const (
	DiskStalled       Sickness = "disk_stalled"       // a write to the disk has lately taken over a second
	DiskFailing       Sickness = "disk_failing"       // writes to the disk have lately failed
	ClockContradicted Sickness = "clock_contradicted" // the node uses another time than its machine's
	ClockDisputed     Sickness = "clock_disputed"     // a member uses another time, and no majority decides
)

// Sicknesses lists all of them.
var Sicknesses = []Sickness{DiskStalled, DiskFailing, ClockContradicted, ClockDisputed}

// Finding is a sickness, with one line for the operator. The zero value means that all is well.
type Finding struct {
	Sickness Sickness
	Text     string
}

// Verdict is what a node knows of its own health.
type Verdict struct {
	Disk, Clock Finding
	// Avoided is set if the disk is sick, and the region has enough sound disks to do the work.
	Avoided bool
	// Hangs is set while a write to the disk is overdue. DiskStalled outlasts that by some seconds.
	Hangs bool
}

// Findings returns those that name a sickness.
func (v Verdict) Findings() (out []Finding) {
	for _, f := range []Finding{v.Disk, v.Clock} {
		if f.Sickness != "" {
			out = append(out, f)
		}
	}
	return out
}

func (w *diskWatch) finding() Finding {
	switch w.sickness {
	case DiskStalled:
		return Finding{DiskStalled, "disk stalled: writes to this node's disk hang for a second or more; check the disk"}
	case DiskFailing:
		cause, _, _ := strings.Cut(fmt.Sprint(w.cause), "\n") // the first of joined errors
		return Finding{DiskFailing, fmt.Sprintf("disk failing: writes to this node's disk fail (%s); check the disk", cause)}
	}
	return Finding{}
}

func (r ruling) finding() Finding {
	switch {
	case r.rival != nil:
		return Finding{ClockDisputed, fmt.Sprintf("clock disputed: this node's time is %s that of %s, and no majority decides, "+
			"so values may expire early; correct the clock that is wrong", aheadOrBehind(r.correction-r.rival.used), r.rival.name)}
	case r.correction != 0:
		return Finding{ClockContradicted, fmt.Sprintf("clock contradicted: this machine's clock is %s the cluster's time, "+
			"which the node uses instead; correct the clock", aheadOrBehind(-r.correction))}
	}
	return Finding{}
}

func aheadOrBehind(d time.Duration) string {
	if d < 0 {
		return (-d).Round(time.Second).String() + " behind"
	}
	return d.Round(time.Second).String() + " ahead of"
}
