package main

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/alecthomas/kong"
)

// checkEmptyURL handles --url "$UNSET". Without a URL a command uses the cluster on this machine, which the user may not mean.
// So only a command that changes nothing goes on.
func checkEmptyURL(call *kong.Context, notes io.Writer) error {
	empty := slices.ContainsFunc(call.Path, func(p *kong.Path) bool {
		if p.Flag == nil || p.Flag.Name != "url" {
			return false
		}
		urls, isList := p.Flag.Target.Interface().([]string)
		return isList && len(urls) == 0
	})
	if !empty {
		return nil
	}
	if !changesNothing(call.Selected().Target.Addr().Interface()) {
		return errors.New("--url is empty, so nothing was changed; name a node, or leave --url out to use the default")
	}
	fmt.Fprintln(notes, "note: --url is empty, so the command uses the cluster on this machine")
	return nil
}

// changesNothing reports whether a command leaves the values, buckets, users and members of a cluster as they are.
func changesNothing(command any) bool {
	switch c := command.(type) {
	case *statusCmd, *kvGet, *kvLs, *kvWatch, *holderCmd, *exportCmd, *changesCmd, *bucketLs, *bucketShow, *backupSave,
		*repairCmd, *stalenessCmd, *topCmd, *planCmd, *userLs, *monitoringCmd:
		return true
	case *restoreCmd:
		return c.DryRun
	}
	return false
}
