package vclock

// RemnantActor returns the actor of all remnants. A remnant is an empty, expired sibling that a replica puts in the place of expired
// values. Every replica uses this actor, so a remnant's dot does not tell which writes the remnant has replaced. The actor sorts before
// the actors of writes, so a remnant loses a tie under last-write-wins.
func RemnantActor() Actor { return Actor{Node: [16]byte{15: 3}} }
