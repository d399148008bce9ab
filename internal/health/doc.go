// Package health is a node's verdict on its own disk and clock. A node that answers pings may still be unable to do its work.
//
//   - Clock is the time that the node uses. It follows the machine's clock, unless the other members contradict that clock.
//   - Monitor watches the disk, exchanges reports with the members, sets the Clock, and holds the Verdict.
//
// The package knows no key, no request and no file. A verdict changes which nodes are asked first, and takes no node out of
// service. DESIGN.md has the rules and their reasons.
//
// Goroutines: a Monitor has one loop, one probe of the disk at a time, and one call for each member at a time. Close waits for them.
package health
