// Package supervise runs a command only as long as a lease lasts. It knows processes, signals and terminals, and nothing of Dunlin.
//
// Three processes take part: the caller of Run, which renews the lease; a guard, which is this program started again; and the
// command, which is the guard's child. DESIGN.md has the reasons.
//
// Invariants:
//   - The guard kills the command and all its descendants when the lease's deadline and the grace have passed, or when the caller
//     has died. It needs no help from the caller for that.
//   - Run returns only when all these processes have ended, unless the command has exited by itself and Command.WaitChildren is false.
//   - The command gets each signal once, unchanged.
//
// Run owns one goroutine, which reads the guard's reports. A program that imports this package becomes the guard during its
// initialization if it was started as one.
package supervise
