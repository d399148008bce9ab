package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/dunlindb/dunlin/internal/config"
	"github.com/dunlindb/dunlin/internal/observe/logqueue"
)

// stopAfterStdin bounds a stop that the end of stdin began.
const stopAfterStdin = 30 * time.Second

type serveCmd struct {
	Settings config.Config `embed:""`
	File     settingsFile  `name:"config" env:"DUNLIN_CONFIG" placeholder:"FILE" help:"YAML file with settings, keys as the flags without dashes. A flag beats a variable beats the file."`

	StopWithStdin bool `hidden:"" help:"Stop when stdin ends. For a parent process that must not leave nodes behind."`

	lines fileLines
}

// Help is shown below the flags of serve.
func (serveCmd) Help() string {
	return `Every flag can be given as an environment variable too. A first cluster of three:

  dunlin serve --name n1 --seeds n1@10.0.0.1:8200,n2@10.0.0.2:8200,n3@10.0.0.3:8200

on the first machine, and the same with --name n2 and n3 on the others. SIGTERM stops cleanly.`
}

// Run runs the node until a signal.
func (c *serveCmd) Run(ctx context.Context, s *streams) error {
	// A node outlives the terminal that it was started in, and the reader of its log.
	signal.Ignore(syscall.SIGHUP, syscall.SIGPIPE)
	log, flush := nodeLogger(c.Settings, s.err)
	defer flush()
	err := c.lines.locate(c.run(ctx, s, log, runNode))
	if err != nil && c.Settings.LogFormat == "json" { // a line like the others, for programs that read the log
		log.Error("the node exits because of an error; mend the cause in err, and start it again", "node", c.Settings.Name, "err", err)
		return &exitCode{code: 1}
	}
	return err
}

func (c *serveCmd) run(ctx context.Context, s *streams, log *slog.Logger, start func(context.Context, config.Config, *slog.Logger) error) error {
	if err := c.Settings.Validate(); err != nil {
		return err
	}
	cfg, err := c.Settings.WithSecret()
	if err != nil {
		return err
	}
	own := log.With("node", cfg.Name)
	slog.SetDefault(own) // also for what libraries, such as net/http, write to package log
	slog.SetLogLoggerLevel(slog.LevelWarn)
	limitMemory(own)
	cfg.Cache = config.Cache{Bytes: cfg.Cache.Of(memory())}
	own.Info("set the size of the record cache", "op", "memory", "bytes", int64(cfg.Cache.Bytes))
	for _, name := range strangeVariables(os.Environ()) {
		own.Warn("an environment variable is no setting, and is ignored; see dunlin serve --help", "variable", name)
	}
	for _, flag := range cfg.PaddedSecrets() {
		own.Warn("a space, line end or byte-order mark at the edge of the secret is part of it; give all nodes the same bytes",
			"setting", flag)
	}
	if c.StopWithStdin {
		var cancel context.CancelFunc
		ctx, cancel = context.WithCancel(ctx)
		defer cancel()
		go stopWithStdin(s.in, cancel)
	}
	return start(ctx, cfg, log)
}

// stopWithStdin cancels when in ends, and ends the process when that is not
// followed by its end in time. It lives as long as the process.
func stopWithStdin(in io.Reader, cancel context.CancelFunc) {
	_, _ = io.Copy(io.Discard, in) // an error is an end, too
	cancel()
	time.Sleep(stopAfterStdin)
	os.Exit(1)
}

// nodeLogger returns a logger that never holds the node up. flush gives the last lines some time to be written.
func nodeLogger(cfg config.Config, w io.Writer) (log *slog.Logger, flush func()) {
	queue := logqueue.New(w, func(lines int) {
		log.Warn("the log was stalled, so lines are missing; check the disk or the program that takes the log", "node", cfg.Name, "lines", lines)
	})
	log = logger(cfg, queue)
	return log, func() { queue.Flush(logFlushLimit) }
}

// logFlushLimit is how long a node that ends waits for a stalled log.
const logFlushLimit = 5 * time.Second

func logger(cfg config.Config, w io.Writer) *slog.Logger {
	opt := &slog.HandlerOptions{Level: cfg.LogLevel}
	if cfg.LogFormat == "json" {
		opt.ReplaceAttr = asText
		return slog.New(slog.NewJSONHandler(w, opt))
	}
	return slog.New(slog.NewTextHandler(w, opt))
}

// asText writes ids and durations to JSON as the text format does: by themselves they are lists of numbers, and nanoseconds.
func asText(_ []string, a slog.Attr) slog.Attr {
	if text, ok := a.Value.Any().(fmt.Stringer); ok && a.Value.Kind() != slog.KindTime {
		a.Value = slog.StringValue(text.String())
	}
	return a
}
