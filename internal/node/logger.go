package node

import (
	"io"
	"log/slog"

	"github.com/quiescehq/quiesce/internal/node/config"
)

// NewLogger returns a logger with the configured level and format. [Node.Reload] changes its level.
func NewLogger(cfg config.Config, out io.Writer) *slog.Logger {
	options := &slog.HandlerOptions{Level: new(slog.LevelVar), ReplaceAttr: withoutNil}
	var handler slog.Handler = slog.NewTextHandler(out, options)
	if cfg.LogFormat == "json" {
		handler = slog.NewJSONHandler(out, options)
	}

	sink, _ := out.(*LogSink)
	log := slog.New(leveled{handler.WithAttrs([]slog.Attr{slog.String("node", cfg.NodeID)}), options.Level.(*slog.LevelVar), sink})
	logSinkOf(log).reportGapsTo(log)
	setLevel(log, cfg.LogLevel)
	return log
}

// leveled is a handler with the level that it shares with all loggers derived from it.
type leveled struct {
	slog.Handler
	level *slog.LevelVar
	sink  *LogSink // nil if the handler writes elsewhere
}

func setLevel(log *slog.Logger, level string) {
	if h, ok := log.Handler().(leveled); ok {
		_ = h.level.UnmarshalText([]byte(level)) // it was validated
	}
}

// withoutNil leaves out an attribute without a value, such as the error of a request that was refused.
func withoutNil(_ []string, a slog.Attr) slog.Attr {
	if a.Value.Kind() == slog.KindAny && a.Value.Any() == nil {
		return slog.Attr{}
	}
	return a
}
