// Package openapi holds the document at /openapi.json against real nodes: each request and answer must fit it, and a client that is
// generated from it must work. It is a module of its own, so that users of Dunlin never download kin-openapi and oapi-codegen.
package openapi
