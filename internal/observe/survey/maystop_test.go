package survey

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/ring"
)

func reaches(members ...int) (r Report) {
	for _, i := range members {
		r.Reaches = append(r.Reaches, id(i))
	}
	return r
}

func edited(t *testing.T, r *ring.Ring, edit func(*ring.Layout)) []*ring.Ring {
	t.Helper()
	l := r.Layout()
	l.Members = slices.Clone(l.Members)
	edit(&l)
	r, err := ring.New(l, l.N)
	if err != nil {
		t.Fatal(err)
	}
	return []*ring.Ring{r}
}

// n1 is asked about n2. An answer without Reaches is that of release 0.5.
func TestMayStop(t *testing.T) {
	type said = map[int]any
	of := func(members int) []*ring.Ring { return []*ring.Ring{ringOf(t, 1, members)} }
	three, five, joining := of(3), of(5), append(of(3), ringOf(t, 2, 4))
	strong := edited(t, three[0], func(l *ring.Layout) { l.Strong = []string{"locks"} })
	thin := edited(t, three[0], func(l *ring.Layout) {
		l.Strong, l.Buckets = []string{"locks"}, []ring.BucketN{{Bucket: "cache", N: 1}, {Bucket: "locks", N: 2}}
	})
	regions := edited(t, strong[0], func(l *ring.Layout) { l.Members[0].Region, l.Members[1].Region = "a", "b" })
	without := edited(t, ringOf(t, 1, 4), func(l *ring.Layout) { l.Members = slices.Delete(l.Members, 1, 2) })
	elsewhere := slices.DeleteFunc(five[0].Owned(id(3)), func(p int) bool { return five[0].IsPrimary(p, id(2)) })
	for name, c := range map[string]struct {
		rings   []*ring.Ring
		answers said
		want    string // the beginning of the answer, and a part of each cost
	}{
		"sound":                  {three, nil, "yes: all other"},
		"another is dead":        {five, said{4: errDead}, "no: no answer from n4"},
		"another is frozen":      {three, said{3: errFrozen}, "no: no answer from n3"},
		"another stops":          {three, said{3: Report{Stopping: true}}, "no: a stop is under way on n3"},
		"another starts":         {three, said{3: doubts(NotReady)}, "no: no service on n3"},
		"another has started":    {three, said{3: doubts(Uncompared, 1)}, "no: n3 may lack"},
		"another is full":        {three, said{3: doubts(DiskFull, 1)}, "no: the disk is full on n3"},
		"another is damaged":     {three, said{3: doubts(Damaged, 1)}, "no: damage"},
		"damage of other keys":   {five, said{3: doubts(Damaged, append(elsewhere, -1, 16)...)}, "yes"},
		"a later program doubts": {three, said{3: doubts("new", 1)}, "no: n3 may lack"},
		"hints for its keys":     {three, said{3: doubts(Hints, 1)}, "no: hints wait on n3"},
		"it holds hints":         {five, said{2: doubts(Hints, elsewhere...)}, "no: hints wait on n2"},
		"a bad link of others":   {three, said{3: reaches(2, 3)}, "no: n3 cannot reach n1"},
		"a bad link of its own":  {three, said{3: reaches(1, 3)}, "yes"},

		"it is damaged":          {three, said{2: doubts(Damaged, 1)}, "yes"},
		"it is not ready":        {three, said{2: doubts(NotReady, 1), 3: doubts(Damaged, 1)}, "yes: n2 is not ready"},
		"it is stalled":          {three, said{1: doubts(Hints, 1), 2: doubts(DiskStalled, 1), 3: doubts(Uncompared, 1)}, "yes: the disk"},
		"full beside a dead one": {three, said{2: doubts(DiskFull, 1), 3: errDead}, "no: no answer"},
		"full beside a full one": {three, said{2: doubts(DiskFull, 1), 3: doubts(DiskFull, 1)}, "yes: the disk"},
		"slow beside a full one": {three, said{2: doubts(DiskStalled, 1), 3: doubts(DiskFull, 1)}, "no: the disk is full"},
		"it is dead":             {three, said{2: errDead, 3: doubts(Uncompared, 1)}, "yes: n2 is down"},
		"only n1 misses it":      {three, said{2: errDead, 3: reaches(1, 2, 3)}, "no: n2 gives n1 no answer, but seems alive to n3"},
		"n1 is cut off":          {three, said{2: errDead, 3: errDead}, "no: n2 does not answer, but may serve"},
		"two are cut off":        {five, said{2: errDead, 3: errDead}, "no: n2 does not answer, but may serve"},

		"a join":                 {joining, nil, "no: a layout change"},
		"a change is news to n1": {three, said{3: Report{Changing: true}}, "no: a layout change"},
		"a dead joiner":          {joining, said{4: errDead}, "no: no answer from n4"},
		"it holds up a join":     {joining, said{2: doubts(DiskFull, 1)}, "yes|the layout change waits"},
		"no member":              {without, said{3: errDead}, "yes: n2 is no member"},
		"no member, says one":    {without, said{3: errDead, 4: errDead}, "no: no answer from n3, n4, so"},
		"a member for others":    {without, said{3: reaches(1, 2, 3, 4)}, "no: n2 counts as a member"},

		"strong":                 {strong, nil, "yes"},
		"another has no vote":    {strong, said{3: Report{NoFsync: true}}, "no: strong buckets"},
		"two have no vote":       {strong, said{2: Report{NoFsync: true}, 3: Report{NoFsync: true}}, "yes"},
		"no vote is needed":      {three, said{3: Report{NoFsync: true}}, "yes"},
		"two members":            {of(2), nil, "yes|the cluster has fewer than three"},
		"few replicas":           {thin, nil, "yes|the bucket cache has|the strong bucket locks has"},
		"regions of one":         {regions, nil, "yes|in region b"},
		"a wrong clock of three": {three, said{3: Report{WrongClock: true}}, "yes|wrong clock of n3"},
		"a wrong clock of five":  {five, said{3: Report{WrongClock: true}}, "yes"},
		"no report":              {three, said{3: errOlder}, "yes|older program on n3"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				v := MayStop(surveyor(t, c.answers, c.rings...).TakeWithLinks(), id(2), "n2")
				got, want := map[bool]string{true: "yes: ", false: "no: "}[v.Yes]+v.Reason, strings.Split(c.want, "|")
				if !strings.HasPrefix(got, want[0]) || !slices.EqualFunc(v.Costs, want[1:], strings.Contains) {
					t.Errorf("%s %q, want %s", got, v.Costs, c.want)
				}
			})
		})
	}
}

func TestTheOnlyMemberMayStop(t *testing.T) {
	v := MayStop(surveyor(t, nil, ringOf(t, 1, 1)).TakeWithLinks(), id(1), "n1")
	if !v.Yes || !strings.Contains(fmt.Sprint(v.Costs), "all requests fail") {
		t.Errorf("%+v", v)
	}
}

// A console has begun a survey. Then a script stops n1, and asks about n2 while that survey still runs.
func TestNoCallerGetsAnEarlierSurvey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := surveyor(t, nil, ringOf(t, 1, 3))
		var surveys atomic.Int64
		s.Own = func() Report { surveys.Add(1); return Report{} }
		var callers sync.WaitGroup
		callers.Go(func() { s.TakeWithLinks() })
		time.Sleep(12 * time.Millisecond) // n1 has made its own report
		s.AnnounceStop()
		for range 20 {
			callers.Go(func() {
				if v := MayStop(s.TakeWithLinks(), id(2), "n2"); v.Yes {
					t.Error(v.Reason)
				}
			})
		}
		if callers.Wait(); surveys.Load() != 2 {
			t.Errorf("%d surveys, want 2", surveys.Load())
		}
	})
}
