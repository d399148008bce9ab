package budget

// owners counts the bytes of each owner. An owner that holds at most a share is modest.
type owners struct {
	share  int
	held   map[string]int // without zeros
	modest int            // what all modest owners hold
}

func newOwners(share int) owners { return owners{share: share, held: map[string]int{}} }

// room is how much the modest owners may hold together. The bound keeps them from starving a large claim that waits.
func (o *owners) room() int { return 2 * o.share }

// withinShare reports whether an owner stays modest with so many more bytes, and whether the modest owners have room for those bytes.
func (o *owners) withinShare(owner string, more int) bool {
	return o.held[owner]+more <= o.share && o.modest+more <= o.room()
}

func (o *owners) add(owner string, more int) {
	held := o.held[owner]
	if held <= o.share {
		o.modest -= held
	}
	if held += more; held <= o.share {
		o.modest += held
	}
	if held == 0 {
		delete(o.held, owner)
	} else {
		o.held[owner] = held
	}
}
