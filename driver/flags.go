package driver

import (
	"fmt"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/pflag"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
)

// standardFlags are the flags that every SDK program accepts.
type standardFlags struct {
	set        *pflag.FlagSet
	configFile string
	name       string
	executors  int
	cores      int
	memory     string
	maxCores   int
	program    string
	bind       string
	advertise  string
	logLevel   string
	placing    *config.PlacementFlags
}

func bindStandard() *standardFlags {
	fs := pflag.NewFlagSet("", pflag.ContinueOnError)
	f := &standardFlags{set: fs}
	config.BindClientFlags(fs)
	fs.StringVar(&f.configFile, "config", "", "HCL file with a client {} block")
	fs.StringVar(&f.name, "name", "", "application name (default: set by the program)")
	fs.IntVar(&f.executors, "executors", 0, "number of executors (default: set by the program, or as many as the calls need)")
	fs.IntVar(&f.cores, "executor-cores", 0, "cores per executor (default: set by the program, or enough for one call)")
	fs.StringVar(&f.memory, "memory", "", "memory per executor (default: set by the program, or 512m)")
	fs.IntVar(&f.maxCores, "max-cores", 0, "maximum total cores (default: set by the program, or the cluster default)")
	f.placing = config.BindPlacementFlags(fs, "executor")
	fs.StringVar(&f.program, "program", "", "absolute path of a preinstalled copy of this program on the workers; ignored if its digest differs")
	fs.StringVar(&f.bind, "bind", "", "address to listen on for executors (default: the local address used to reach the masters)")
	fs.StringVar(&f.advertise, "advertise", "", "host that executors dial (default: the bind address)")
	fs.StringVar(&f.logLevel, "log-level", "warn", "log level: trace, debug, info, warn or error")
	return f
}

// addTo merges the standard flags into the program's. The program wins a name or shorthand
// conflict, so adding a standard flag never breaks an existing program.
func (f *standardFlags) addTo(own *pflag.FlagSet) {
	f.set.VisitAll(func(flag *pflag.Flag) {
		if own.Lookup(flag.Name) != nil {
			return
		}
		if flag.Shorthand != "" && own.ShorthandLookup(flag.Shorthand) != nil {
			flag.Shorthand = ""
		}
		own.AddFlag(flag)
	})
}

// apply overrides the program's settings with the flags that were set.
func (f *standardFlags) apply(p *Program) error {
	set := func(to *int, from int, flag string) {
		if f.set.Changed(flag) {
			*to = from
		}
	}
	set(&p.Executors, f.executors, "executors")
	set(&p.ExecutorCores, f.cores, "executor-cores")
	set(&p.MaxCores, f.maxCores, "max-cores")
	if f.name != "" {
		p.Name = f.name
	}
	if f.memory != "" {
		m, err := config.ParseMemory(f.memory)
		if err != nil {
			return fmt.Errorf("--memory: %w", err)
		}
		p.MemoryMiB = m
	}
	if err := f.placing.Apply(&p.Placing, &p.Resources); err != nil {
		return err
	}
	if hclog.LevelFromString(f.logLevel) == hclog.NoLevel {
		return fmt.Errorf("--log-level %q: %w: want trace, debug, info, warn or error", f.logLevel, model.ErrInvalid)
	}
	return nil
}
