package peer

import (
	"context"
	"errors"
)

// Code is the number under which a handler's error travels. Each protocol numbers its own, and never changes a number.
type Code uint16

// CodeEpoch is the one code that all protocols share: the handler's node uses other epochs than the request, or holds no copy
// of what it names. The handler acknowledged nothing.
const CodeEpoch Code = 1

// The codes with which coordinator and strong report that a replica's store has refused a request. Nothing was stored.
const (
	CodeFull       Code = 2
	CodeOverloaded Code = 3
	CodeCorrupt    Code = 4
)

// CodeUnknownEndpoint comes from the transport of a node whose program lacks the endpoint. No handler ran.
const CodeUnknownEndpoint Code = 0xff02

// Error is a handler's error with its code.
type Error struct {
	code Code
	err  error
}

// Refuse returns an error with a code and a text.
func Refuse(code Code, text string) error { return &Error{code, errors.New(text)} }

// WithCode gives err a code.
func WithCode(code Code, err error) error { return &Error{code, err} }

func (e *Error) Error() string { return e.err.Error() }
func (e *Error) Unwrap() error { return e.err }

// Code returns the number that the transport sends.
func (e *Error) Code() uint16 { return uint16(e.code) }

// CodeOf returns the code of a local or remote handler's error. It returns 0 if no handler has answered.
func CodeOf(err error) Code {
	if e, ok := errors.AsType[interface {
		error
		Code() uint16
	}](err); ok {
		return Code(e.Code())
	}
	return 0
}

// NotSent reports whether a call failed before any byte of the request had left.
func NotSent(err error) bool {
	e, ok := errors.AsType[interface {
		error
		NotSent() bool
	}](err)
	return ok && e.NotSent()
}

// Overloaded reports whether either node's transport refused a call because too many were under way. No handler saw it.
func Overloaded(err error) bool {
	e, ok := errors.AsType[interface {
		error
		Overloaded() bool
	}](err)
	return ok && e.Overloaded()
}

// Older reports whether a peer refused a call because its program does not know the endpoint.
func Older(err error) bool { return CodeOf(err) == CodeUnknownEndpoint }

// Expired reports whether a call ended because its time was over, or because the caller gave up.
func Expired(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}

// unreachable reports whether a call failed because the connection could not be made, or broke.
func unreachable(err error) bool { return !Expired(err) && !Overloaded(err) && CodeOf(err) == 0 }

// suspectedError ends a call to a node that became suspected meanwhile.
type suspectedError struct{ notSent bool }

func (*suspectedError) Error() string   { return "the node no longer answers" }
func (e *suspectedError) NotSent() bool { return e.notSent }
