package storage

// maxParked bounds the keys that a shard has read beside its loop. Beyond it, the loop waits for the disk itself.
const maxParked = 128

// parking holds the ops of a shard whose records are not in memory. A goroutine for each key reads the record into the system's cache, and
// the loop goes on with other keys. The loop then reads the record again, so it relies on nothing that the goroutine saw.
//
// The ops of one key keep their order, and no barrier overtakes an op. Only the loop touches the fields.
type parking struct {
	parked  map[string][]*op // by the index's key
	warmed  chan string      // keys whose read is over
	ready   []*op            // were parked, and come before the queue
	barrier *op              // comes when nothing is parked, and before the queue
}

func newParking() parking {
	return parking{parked: make(map[string][]*op), warmed: make(chan string, maxParked)}
}

// next returns the op that the loop is to take. Without wait, nil means that there is none now. With wait, it means that the queue
// is closed and all is done.
func (sh *shard) next(wait bool) *op {
	p := &sh.parking
	for len(p.ready) == 0 {
		if len(p.parked) == 0 {
			return sh.nextQueued(wait)
		}
		queue := sh.queue
		if p.barrier != nil {
			queue = nil
		}
		if !wait && len(queue) == 0 && len(p.warmed) == 0 {
			return nil
		}
		select {
		case key := <-p.warmed:
			p.release(key)
		case o, open := <-queue:
			switch {
			case !open:
				p.release(<-p.warmed)
			case o.barrier != nil:
				p.barrier = o
			default:
				return o
			}
		}
	}
	o := p.ready[0]
	p.ready[0], p.ready = nil, p.ready[1:]
	return o
}

// nextQueued is next while nothing is parked.
func (sh *shard) nextQueued(wait bool) (o *op) {
	if o, sh.parking.barrier = sh.parking.barrier, nil; o != nil {
		return o
	}
	if wait {
		return <-sh.queue
	}
	select {
	case o = <-sh.queue:
	default:
	}
	return o
}

func (p *parking) release(key string) {
	p.ready = p.parked[key]
	delete(p.parked, key)
	for _, o := range p.ready {
		o.warmed = true
	}
}

// follow parks an op if an earlier op of its key is parked, and reports whether it did.
func (p *parking) follow(o *op) bool {
	earlier := p.parked[string(o.key)]
	if earlier != nil {
		p.parked[string(o.key)] = append(earlier, o)
	}
	return earlier != nil
}

// park takes the batch's last op back, which has changed nothing, and has its record read.
func (b *batch) park(o *op) {
	sh, key := b.sh, string(o.key)
	b.ops[len(b.ops)-1], b.ops = nil, b.ops[:len(b.ops)-1]
	sh.queued.Add(o.size)
	o.state.Store(opQueued)
	sh.parking.parked[key] = []*op{o}
	go func() { // the loop does not end before it
		sn := sh.s.snapshots.acquire()
		sh.s.index.Warm([]byte(key))
		_, _ = sh.s.fetch(sn.txn, []byte(key)) // the loop meets any failure again
		sh.s.snapshots.release(sn)
		sh.parking.warmed <- key
	}()
}

// mayPark reports whether the loop refuses to wait for the disk for this op.
func (b *batch) mayPark(o *op) bool { return !o.warmed && len(b.sh.parking.parked) < maxParked }

// reader returns how the loop reads the journal for an op.
func (b *batch) reader(o *op) readFunc {
	if b.mayPark(o) {
		return (*journal).readUnlessCold
	}
	return (*journal).read
}

// read reads the record of an op from the index. It fails with errNotNow if the op is to be parked.
func (b *batch) read(o *op) (loaded, error) {
	if b.mayPark(o) && b.sh.s.index.Cold(o.key) {
		return loaded{}, errNotNow
	}
	return b.sh.s.loadBy(b.txn.Txn, o.k, o.key, b.reader(o))
}
