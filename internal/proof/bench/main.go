// Command bench measures Dunlin, alone and beside other replicated key-value servers, on this machine. docs/results.md has
// a command for each table, which writes the table there; DESIGN.md says what each mode does, and why.
//
// Two more commands write no table:
//
//	go run ./internal/proof/bench --profile --window 14s --pgo cmd/dunlin/load.pgo              # a profile for the compiler
//	go run ./internal/proof/bench --growth --series keys --keys 20000 --rounds 1 --window 1s    # one short series
//
// Servers that are not installed are left out: etcd, nats-server and redis-server are looked for in --bin and the PATH.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/loadgen"
)

// settings are the flags.
type settings struct {
	Rounds      int           `json:"rounds"`
	Window      time.Duration `json:"window_ns"`
	Warmup      time.Duration `json:"warmup_ns"`
	Keys        int           `json:"keys"`
	Connections int           `json:"connections"`
	Value       int           `json:"value"`
	Rate        float64       `json:"rate"`
	only        string
	bin         string
	dunlin      string
	earlier     string
	data        string
	out         string
	write       string
	from        string
	asked       string        // section of the mode; "": of none
	series      []string      // of growth; empty: all
	plot        string        // of growth, capacity, soak and overload
	loads       []clientLoad  // of clients and profile
	steps       []int         // of capacity
	Memory      uint          `json:"memory_mib,omitempty"` // of capacity
	pgo         string        // of profile
	Overwrites  int64         `json:"overwrites,omitempty"` // of worn
	Members     int           `json:"members,omitempty"`
	Cut         time.Duration `json:"cut_ns,omitempty"`      // of regions
	Duration    time.Duration `json:"duration_ns,omitempty"` // of soak
	Cache       string        `json:"cache,omitempty"`       // of soak
	Share       int           `json:"share,omitempty"`       // of overload
	Multiples   []float64     `json:"multiples,omitempty"`   // of overload
}

// inRounds says how many rounds there are.
func (s settings) inRounds() string {
	if s.Rounds == 1 {
		return "1 round"
	}
	return fmt.Sprintf("%d rounds", s.Rounds)
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:], os.Stdout, os.Stderr); err != nil {
		fmt.Fprintln(os.Stderr, "bench: "+err.Error())
		stop()
		os.Exit(1)
	}
}

func parse(args []string, w io.Writer) (settings, error) {
	var s settings
	f := flag.NewFlagSet("bench", flag.ContinueOnError)
	f.SetOutput(w)
	f.IntVar(&s.Rounds, "rounds", 5, "interleaved rounds")
	f.DurationVar(&s.Window, "window", 4*time.Second, "measured time of each load")
	f.DurationVar(&s.Warmup, "warmup", time.Second, "time before it that does not count")
	f.IntVar(&s.Keys, "keys", 100_000, "key space")
	f.IntVar(&s.Connections, "connections", 64, "connections")
	f.IntVar(&s.Value, "value", 1024, "bytes of a value")
	f.Float64Var(&s.Rate, "rate", 1500, "operations per second of the open loop; 0 leaves it out")
	f.StringVar(&s.only, "servers", "", "comma list of servers, e.g. dunlin,etcd; default: all that are installed")
	f.StringVar(&s.bin, "bin", "", "directory with the programs of the other servers, before the PATH")
	f.StringVar(&s.dunlin, "dunlin", "", "the dunlin program; default: built from this repository")
	f.StringVar(&s.earlier, "earlier", "", "the dunlin program of an earlier release, to compare with")
	f.StringVar(&s.data, "data", "", "directory for the servers' data; default: a temporary one, removed in the end")
	f.StringVar(&s.out, "out", "", "write all measurements to this file as JSON")
	f.StringVar(&s.write, "write", "", "put the tables between the marks of this Markdown file")
	f.StringVar(&s.from, "from", "", "measure nothing, take the measurements of this file (--out), of servers or of a mode with a --plot")
	f.StringVar(&s.pgo, "pgo", "", "write the samples of --profile to this file, for the compiler")
	s.clientFlags(f)
	s.growthFlags(f)
	s.capacityFlags(f)
	s.overloadFlags(f)
	f.Int64Var(&s.Overwrites, "overwrites", 1_000_000, "how many, for --worn")
	f.DurationVar(&s.Cut, "cut", time.Minute, "how long --regions cuts a region off")
	f.DurationVar(&s.Duration, "duration", 80*time.Minute, "how long --soak runs")
	f.StringVar(&s.Cache, "cache", "64MiB", "the --cache of each node, for --soak")
	asked := make([]*bool, len(modes))
	for i, m := range modes {
		if m.section == "members" {
			asked[i] = new(bool)
			f.Func(m.section, "measure "+m.help, func(n string) (err error) {
				*asked[i] = true
				s.Members, err = strconv.Atoi(n)
				return err
			})
			continue
		}
		asked[i] = f.Bool(m.section, false, "measure "+m.help)
	}
	if err := f.Parse(args); err != nil {
		return s, err
	}
	several := false
	for i, m := range modes {
		if *asked[i] {
			several = s.asked != ""
			s.asked = m.section
		}
	}
	usualKeys := map[string]int{
		"growth": growthKeys, "regions": missedWrites, "members": membersKeys, "ranges": rangeKeys, "filling": fillingKeys, "soak": soakKeys,
		"overload": overloadKeys, "clients": manyKeys,
	}
	if keys := usualKeys[s.asked]; keys > 0 && !given(f, "keys") {
		s.Keys = keys
	}
	if s.asked == "batches" || s.asked == "ranges" || s.asked == "rolling" {
		s.batchDefaults(f)
	}
	if s.asked == "filling" && !given(f, "value") {
		s.Value = fillingValue
	}
	if s.asked == "capacity" && !given(f, "value") {
		s.Value = batchValue
	}
	if s.asked == "soak" {
		s.soakDefaults(f)
	}
	plots := s.asked == "growth" || s.asked == "capacity" || s.asked == "soak" || s.asked == "overload"
	switch {
	case f.NArg() > 0:
		return s, fmt.Errorf("unexpected argument %q", f.Arg(0))
	case s.asked == "members" && s.Members < replicas:
		return s, fmt.Errorf("--members: %d is less than %d", s.Members, replicas)
	case s.Cut < time.Second:
		return s, fmt.Errorf("--cut: %v is less than a second", s.Cut)
	case s.Duration < time.Second:
		return s, fmt.Errorf("--duration: %v is less than a second", s.Duration)
	case s.Rounds < 1:
		return s, fmt.Errorf("--rounds: %d is less than 1", s.Rounds)
	case several || s.asked != "" && (s.Rate <= 0 || s.only != "" && s.asked != "overload" && s.asked != "clients" || s.from != "" && !plots):
		return s, errors.New("--clients, --healing, --rolling, --filling, --join, --profile, --growth, --frozen, --overload, --worn, --staleness, --counters, --feed, --strong, --batches, --ranges, --regions, --members, --capacity, --soak: need a --rate, and are not for each other, (but --clients and --overload) --servers or (but --growth, --capacity, --soak and --overload) --from")
	case s.Window < time.Second:
		return s, fmt.Errorf("--window: %v is less than a second", s.Window)
	case s.Overwrites < 1:
		return s, fmt.Errorf("--overwrites: %d is less than 1", s.Overwrites)
	case s.pgo != "" && s.asked != "profile":
		return s, errors.New("--pgo: is for --profile")
	case given(f, "loads") && s.asked != "clients" && s.asked != "profile":
		return s, errors.New("--loads: is for --clients and --profile")
	case s.plot != "" && !plots:
		return s, errors.New("--plot: is for --growth, --capacity, --soak and --overload")
	case s.asked == "overload":
		err := s.completeOverload(f)
		return s, err
	}
	return s, nil
}

// given tells whether a flag was set.
func given(f *flag.FlagSet, name string) (set bool) {
	f.Visit(func(x *flag.Flag) { set = set || x.Name == name })
	return set
}

// report is what is kept of a whole run.
type report struct {
	Settings settings `json:"settings"`
	Machine  machine  `json:"machine"`
	Versions []string `json:"versions"` // of the servers
	Runs     runs     `json:"runs"`
}

// measurement is one load on one server in one round.
type measurement struct {
	Round  int             `json:"round"`
	Server string          `json:"server"`
	Load   string          `json:"load"`
	Rate   float64         `json:"ops_per_s"`
	Lat    loadgen.Latency `json:"latency"`
	CPU    float64         `json:"server_cpu_us_per_op"`
	Flush  float64         `json:"flushes_per_op"`
	Bytes  float64         `json:"disk_bytes_per_op"`
	RSS    int64           `json:"peak_rss_bytes"`
	Other  float64         `json:"other_cpu"` // share of the machine that neither servers nor client used
	Errors int64           `json:"errors"`    // and operations of the open loop that were never sent
	Missed int64           `json:"missed"`    // reads that found nothing
}

func run(ctx context.Context, args []string, out, progress io.Writer) error {
	s, err := parse(args, progress)
	if errors.Is(err, flag.ErrHelp) {
		return nil
	}
	if err != nil {
		return err
	}
	if s.write != "" { // before minutes of measuring
		if _, _, err := around(s.write, s.mode().section); err != nil {
			return err
		}
	}
	m, err := s.mode().measure(ctx, s, progress)
	if err != nil {
		return err
	}
	return publish(s, m, out)
}

// results are shown as JSON, and as text.
type results interface{ markdown() string }

// mode is a thing to measure, but for servers beside each other.
type mode struct {
	section string // what its text is called, and its flag
	help    string
	measure func(ctx context.Context, s settings, progress io.Writer) (results, error)
}

var modes = []mode{
	{"clients", "what the requests of Dunlin's clients cost, beside a bare PUT and etcd's gRPC", measureClients},
	{"healing", "how Dunlin's replicas are kept equal and filled", alone(measureHealing)},
	{"rolling", "what a rolling restart of Dunlin costs under load", alone(measureRolling)},
	{"filling", "how fast an empty disk of Dunlin is filled, by transfer rate", alone(measureFilling)},
	{"join", "how a fifth node joins four of Dunlin, and leaves", alone(measureJoins)},
	{"profile", "where the CPU of Dunlin's operations goes", alone(measureProfiles)},
	{"growth", "how the cost of an operation grows with keys and others, by default up to 2,000,000 keys", growthOf},
	{"capacity", "what one node of Dunlin costs as its keys grow; needs Linux", capacityOf},
	{"soak", "disk and memory of a session store over time, by default at 150 writes a second", soakOf},
	{"frozen", "what clients of two nodes of Dunlin feel while the third stands still", alone(measureFrozen)},
	{"overload", "answers within a deadline at multiples of the peak, and a quiet neighbour, beside etcd; needs Linux", overloadOf},
	{"worn", "what clients of Dunlin feel after many overwrites and a restart", alone(measureWorn)},
	{"staleness", "how often reads of Dunlin miss a write, beside what the cluster predicts", alone(measureStaleness)},
	{"batches", "what a record costs in a batch of Dunlin, beside a transaction of etcd", measureBatches},
	{"ranges", "what listings cost in a small and a large cluster of Dunlin, beside a GET and etcd's range requests", measureRanges},
	{"counters", "what increments of many keys and of one cost Dunlin, beside its PUT and etcd's transactions", alone(measureCounters)},
	{"feed", "what a log of changes and its followers cost Dunlin, and how soon an event comes", alone(measureFeed)},
	{"strong", "what a strong bucket costs, and the loss of its busiest node, beside quorums and etcd", alone(measureStrong)},
	{"regions", "what the distance to other regions costs, and how fast a region catches up; needs root", alone(measureRegions)},
	{"members", "how a cluster of this `number` of nodes starts, serves, lists, grows and loses a node", alone(measureMembers)},
}

// mode is what is asked for.
func (s settings) mode() mode {
	if i := slices.IndexFunc(modes, func(m mode) bool { return m.section == s.asked }); i >= 0 {
		return modes[i]
	}
	return mode{section: "bench", measure: reportOf}
}

func growthOf(ctx context.Context, s settings, progress io.Writer) (_ results, err error) {
	var g *growth
	if s.from == "" {
		g, err = measureGrowth(ctx, s, progress)
	} else {
		g, err = read[growth](s.from)
	}
	if err != nil {
		return nil, err
	}
	g.Settings.plot = s.plot
	return g, savePlot(s.plot, g.plot)
}

func reportOf(ctx context.Context, s settings, progress io.Writer) (results, error) {
	if s.from == "" {
		return measure(ctx, s, progress)
	}
	return read[report](s.from)
}

// publish writes what was measured as JSON, and its text into a file or to out.
func publish(s settings, m results, out io.Writer) error {
	if s.out != "" {
		b, err := json.MarshalIndent(m, "", " ")
		if err != nil {
			return err
		}
		if err := os.WriteFile(s.out, append(b, '\n'), 0o644); err != nil {
			return fmt.Errorf("--out: %w", err)
		}
	}
	if s.write != "" {
		return insert(s.write, s.mode().section, m.markdown())
	}
	_, err := io.WriteString(out, m.markdown())
	return err
}

func read[T any](path string) (*T, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("--from: %w", err)
	}
	r := new(T)
	if err := json.Unmarshal(b, r); err != nil {
		return nil, fmt.Errorf("--from: %s: %w", path, err)
	}
	return r, nil
}

// ownData makes a directory for the servers' data if none was given, and returns what removes it.
func (s *settings) ownData() (remove func(), err error) {
	if s.data != "" {
		return func() {}, nil
	}
	if s.data, err = os.MkdirTemp("", "dunlin-bench-"); err != nil {
		return nil, err
	}
	return func() { _ = os.RemoveAll(s.data) }, nil // what is left there harms nobody
}

// spec is a closed loop on all keys. It has no mix yet.
func (s settings) spec() loadgen.Spec {
	return loadgen.Spec{
		Connections: s.Connections, Dist: loadgen.Uniform, Theta: loadgen.DefaultTheta, Keys: s.Keys,
		ValueSize: loadgen.SizeRange{Min: s.Value, Max: s.Value}, Warmup: s.Warmup, Duration: s.Window, Verify: true,
	}
}

// measure runs all rounds. A server that fails ends the whole: a table with
// holes is easily misread.
func measure(ctx context.Context, s settings, progress io.Writer) (_ *report, err error) {
	remove, err := s.ownData()
	if err != nil {
		return nil, err
	}
	defer remove()
	servers, err := installed(ctx, s, progress)
	if err != nil {
		return nil, err
	}
	r := &report{Settings: s, Machine: thisMachine()}
	spec := s.spec()
	running := make(map[*server]*cluster)
	defer func() {
		for _, c := range running {
			err = errors.Join(err, c.stop())
		}
	}()
	for _, v := range servers {
		r.Versions = append(r.Versions, v.name+": "+v.version)
		c, err := startCluster(ctx, v, filepath.Join(s.data, v.name))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", v.name, err)
		}
		running[v] = c
		var done atomic.Int64
		if err := loadgen.Preload(ctx, spec, v.loads[0].dial, &done); err != nil {
			return nil, fmt.Errorf("%s: %w", v.name, err)
		}
	}
	for round := 1; round <= s.Rounds; round++ {
		runs, err := measureRound(ctx, s, spec, servers, running, round, progress)
		if err != nil {
			return nil, fmt.Errorf("round %d: %w", round, err)
		}
		r.Runs = append(r.Runs, runs...)
	}
	return r, nil
}

// measureRound puts each load on one server after the other. So what is compared was measured within seconds: the speed of a
// virtual machine may double or halve within minutes.
func measureRound(ctx context.Context, s settings, spec loadgen.Spec, servers []*server, running map[*server]*cluster, round int, progress io.Writer) (out []measurement, err error) {
	first := (round - 1) % len(servers) // each comes after each other one
	turns := slices.Concat(servers[first:], servers[:first])
	for i, name := range loadNames {
		for _, v := range turns {
			at := slices.IndexFunc(v.loads, func(l load) bool { return l.name == name })
			if at < 0 {
				continue
			}
			l := v.loads[at]
			spec.Mix, spec.Rate, spec.Arrivals, spec.Dist = l.mix, 0, "", cmp.Or(l.dist, loadgen.Uniform)
			spec.Seed = uint64(100*round + i)
			if l.open {
				spec.Rate, spec.Arrivals = s.Rate, loadgen.Poisson
			}
			result, err := loadgen.Run(ctx, spec, l.dial, loadgen.Options{PIDs: running[v].pids()})
			if err != nil {
				return nil, fmt.Errorf("%s: %w", v.name, err)
			}
			if result.Cut {
				return nil, context.Cause(ctx)
			}
			m := measured(round, v.name, l.name, result)
			out = append(out, m)
			fmt.Fprintf(progress, "round %d  %-24s %-12s %8.0f/s  cpu %6.1f us/op  p50 %8.0f us  p99 %8.0f us  errors %d %v\n",
				round, l.name, v.name, m.Rate, m.CPU, m.Lat.P50, m.Lat.P99, m.Errors, result.Failures)
		}
	}
	return out, nil
}

func measured(round int, server, load string, r *loadgen.Result) measurement {
	m := measurement{
		Round: round, Server: server, Load: load, Rate: r.PerSecond, Lat: r.Latency, CPU: r.Servers.CPUPerOp,
		Errors: r.Errors + r.Unsent, Missed: r.Kinds["get"].Missing,
	}
	for _, b := range r.Servers.PeakRSS {
		m.RSS += b
	}
	if r.Machine != nil {
		m.Flush, m.Bytes, m.Other = r.Machine.FlushesPerOp, r.Machine.WrittenPerOp, r.Machine.Other
	}
	return m
}

// Marks in a Markdown file between which the text of a section stands.
func marks(section string) (begin, end string) {
	return "<!-- " + section + ": begin -->", "<!-- " + section + ": end -->"
}

// around returns what stands before and after the text of a section in a file, with its marks.
func around(path, section string) (before, after string, err error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return "", "", fmt.Errorf("--write: %w", err)
	}
	begin, end := marks(section)
	before, rest, ok := strings.Cut(string(b), begin)
	_, after, ok2 := strings.Cut(rest, end)
	if !ok || !ok2 {
		return "", "", fmt.Errorf("--write: %s has no lines %s and %s", path, begin, end)
	}
	return before + begin, end + after, nil
}

// insert puts text between the marks of the file.
func insert(path, section, text string) error {
	before, after, err := around(path, section)
	if err != nil {
		return err
	}
	return os.WriteFile(path, []byte(before+"\n\n"+text+"\n"+after), 0o644)
}
