package main

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/dunlindb/dunlin/internal/config"
)

// settingsFile is the path of a YAML file whose values rank below flags and variables.
type settingsFile string

// isSetting reports whether a flag is a setting of a node. Some other commands share a few: health has --http. A flag that merely has
// the same name, such as --zone of update, has no variable.
func isSetting(flag *kong.Flag) bool {
	return len(flag.Envs) == 1 && slices.Contains(config.Variables(), flag.Envs[0])
}

// normalizeSettings makes the text of each setting pass through config.Normalize, wherever it comes from.
func normalizeSettings(k *kong.Kong) error {
	return kong.Visit(k.Model, func(v kong.Visitable, next kong.Next) error {
		if flag, ok := v.(*kong.Flag); ok && isSetting(flag) {
			flag.Mapper = normalized{flag.Mapper}
		}
		return next(nil)
	})
}

type normalized struct{ kong.Mapper }

// Decode implements kong.Mapper.
func (m normalized) Decode(ctx *kong.DecodeContext, target reflect.Value) error {
	token := ctx.Scan.Peek()
	if target.Kind() == reflect.Bool && token.Type != kong.FlagValueToken {
		return m.Mapper.Decode(ctx, target)
	}
	if !token.IsValue() { // the parser's own message would show it, and it may be a secret
		return fmt.Errorf("needs a value; write one that begins with a dash as --%s=VALUE", ctx.Value.Name)
	}
	text, err := config.Normalize(ctx.Value.Name, ctx.Scan.Pop().String())
	if err != nil {
		return err
	}
	return m.Mapper.Decode(ctx.WithScanner(kong.Scan().PushTyped(text, kong.FlagValueToken)), target)
}

// BeforeResolve reads the file and offers its values to the parser. The parser calls it for every command if the variable is set.
func (settingsFile) BeforeResolve(ctx *kong.Context, trace *kong.Path) error {
	given, _ := ctx.FlagValue(trace.Flag).(settingsFile)
	if given == "" || !slices.ContainsFunc(ctx.Flags(), isSetting) {
		return nil
	}
	path, err := config.Path(string(given))
	var entries map[string]config.Entry
	if err == nil {
		entries, err = config.LoadFile(path)
	}
	if err != nil {
		return fmt.Errorf("--config (DUNLIN_CONFIG): %w", err)
	}
	used := fileLines{}
	if serve, ok := ctx.Selected().Target.Addr().Interface().(*serveCmd); ok {
		serve.lines = used
	}
	ctx.AddResolver(kong.ResolverFunc(func(_ *kong.Context, _ *kong.Path, flag *kong.Flag) (any, error) {
		e, ok := entries[flag.Name]
		if !ok || !isSetting(flag) || os.Getenv(flag.Envs[0]) != "" {
			return nil, nil // what a resolver returns would beat the variable
		}
		// The parser would refuse a bad value, too, but without its line.
		scan := &kong.DecodeContext{Value: flag.Value, Scan: kong.Scan().PushTyped(e.Text, kong.FlagValueToken)}
		if err := flag.Mapper.Decode(scan, reflect.New(flag.Target.Type()).Elem()); err != nil {
			return nil, fmt.Errorf("%s: %w", e.Where, err)
		}
		used[flag.Name] = e.Where
		return e.Text, nil
	}))
	return nil
}

// fileLines has file:line of the settings whose values came from the file, by flag name.
type fileLines map[string]string

// locate adds the line to an error about a setting.
func (l fileLines) locate(err error) error {
	if e, ok := errors.AsType[*config.Error](err); ok {
		e.Where = l[e.Flag]
	}
	return err
}

// strangeVariables are the DUNLIN_ variables that no command reads: mistyped ones, most likely. That includes names in lower case, and
// names behind the byte-order mark of a file of variables.
func strangeVariables(environ []string) []string {
	known := append(config.Variables(),
		"DUNLIN_CONFIG", "DUNLIN_URL", "DUNLIN_CA", "DUNLIN_TOKEN", "DUNLIN_TOKEN_FILE", "DUNLIN_CLIENT_CERT", "DUNLIN_CLIENT_KEY")
	var out []string
	for _, e := range environ {
		name, _, _ := strings.Cut(e, "=")
		if strings.HasPrefix(strings.ToUpper(strings.TrimLeft(name, "\ufeff \t")), "DUNLIN_") && !slices.Contains(known, name) {
			out = append(out, name)
		}
	}
	slices.Sort(out)
	return out
}
