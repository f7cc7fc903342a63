package driver

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/pflag"

	"github.com/hearthd/hearth/executor"
	"github.com/hearthd/hearth/model"
)

// DefaultMemoryMiB is the default memory per executor.
const DefaultMemoryMiB = 512

// Program describes an application: its functions, its driver function and the resources it needs.
// The setup function fills it in, and the driver reads the fields after parsing the flags. It is
// not safe for concurrent use.
type Program struct {
	// Name is the application name. It defaults to the name of the executable.
	Name string
	// Executors is the number of executors to request. Zero scales them with the calls; see
	// OnDemand.
	Executors int
	// ExecutorCores and MemoryMiB are the size of an executor. By default an executor has
	// CoresPerTask cores, so each call has its memory and Resources to itself. With more cores, calls
	// share them. Memory defaults to DefaultMemoryMiB.
	ExecutorCores int
	MemoryMiB     int64
	// Resources are named resources per executor, such as {"gpu": 1}. See ExecutorEnv.Resources.
	Resources map[string]int
	// Placing sets the queue, gang size and label constraints.
	Placing model.Placing
	// MaxCores limits the total cores of all executors. Zero selects the cluster default.
	MaxCores int
	// CoresPerTask is the number of cores each call occupies, 1 by default.
	CoresPerTask int
	// Dynamic, if set, replaces the default scaling policy and overrides Executors.
	Dynamic *Dynamic
	// Codec encodes arguments and return values. It defaults to JSON.
	Codec Codec
	// Env holds "NAME=value" entries that are added to each executor's environment.
	Env []string
	// Disconnect is the policy for executors whose worker loses contact with the masters. By
	// default they keep running.
	Disconnect model.DisconnectPolicy

	functions map[string]registered
	causes    []cause
	locals    int // number of registered Locals
	configure func() error
	run       func(context.Context, *App) error
	flags     *pflag.FlagSet
	errs      []error
}

// registered is a type-erased function, not yet bound to an executor.
type registered func(env *ExecutorEnv) executor.Function

// newProgram runs setup and returns all registration errors together.
func newProgram(setup func(*Program)) (*Program, *standardFlags, error) {
	p := &Program{functions: make(map[string]registered), flags: pflag.NewFlagSet("", pflag.ContinueOnError)}
	setup(p)
	std := bindStandard()
	std.addTo(p.flags)
	if p.Codec == nil {
		p.Codec = JSON()
	}
	if p.run == nil {
		p.errs = append(p.errs, fmt.Errorf("%w: no driver function: setup must call Program.Run", model.ErrInvalid))
	}
	if err := errors.Join(p.errs...); err != nil {
		return nil, nil, err
	}
	return p, std, nil
}

// Run sets the driver function, which is called once the application is registered. The application
// becomes FINISHED if the function returns nil, and otherwise FAILED with the error's text. ctx is
// cancelled if the user interrupts the program or the cluster terminates the application;
// context.Cause gives the reason.
func (p *Program) Run(driver func(ctx context.Context, app *App) error) { p.run = driver }

// Configure sets a hook that runs in the driver after flag parsing and before registration. It may
// validate flags and modify p. If it returns an error, the program exits with CodeUsage.
func (p *Program) Configure(check func() error) { p.configure = check }

// Flags returns the flag set to which setup may add flags. The standard flags (--masters,
// --executors and so on) are added afterwards, except where the program already uses the name. Only
// the driver parses flags. They keep their defaults in executors, so pass values to functions as
// arguments or broadcasts.
func (p *Program) Flags() *pflag.FlagSet { return p.flags }

// executorFunctions binds the registered functions to an executor.
func (p *Program) executorFunctions(env *ExecutorEnv) map[string]executor.Function {
	out := make(map[string]executor.Function, len(p.functions))
	for name, bind := range p.functions {
		out[name] = bind(env)
	}
	return out
}

func (p *Program) codec() Codec {
	if p.Codec == nil {
		p.Codec = JSON()
	}
	return p.Codec
}

// Func is a handle to a registered function from A to R, for use with Call, Map and Stream.
type Func[A, R any] struct {
	name string
	arg  encoder[A]
	ret  decoder[R]
}

// Name returns the function's registered name.
func (f Func[A, R]) Name() string { return f.name }

// Register registers fn under a unique name. It must be called during setup, after any change to
// Program.Codec, so that the driver and all executors agree on the functions. Main reports errors
// such as a duplicate name or an unsupported type.
//
// fn runs in the executor's process, concurrently on up to one goroutine per slot. It must return
// when its context is done, which happens on cancellation, timeout and executor shutdown. Execution
// is at least once: calls on a lost executor are rerun elsewhere, so side effects must be
// idempotent. A panic fails the call, not the executor.
func Register[A, R any](p *Program, name string, fn func(ctx context.Context, arg A) (R, error)) Func[A, R] {
	bad := func(err error) Func[A, R] {
		p.errs = append(p.errs, fmt.Errorf("register function %q: %w", name, err))
		return Func[A, R]{name: name}
	}
	switch {
	case name == "" || len(name) > model.MaxFunctionName:
		return bad(fmt.Errorf("%w: name must be 1 to %d bytes long", model.ErrInvalid, model.MaxFunctionName))
	case p.functions[name] != nil:
		return bad(fmt.Errorf("%w: name already registered", model.ErrInvalid))
	case len(p.functions) >= MaxFunctions:
		return bad(fmt.Errorf("%w: more than %d functions", model.ErrTooLarge, MaxFunctions))
	case fn == nil:
		return bad(fmt.Errorf("%w: function is nil", model.ErrInvalid))
	}
	arg, decodeArg, err := codecFor[A](p.codec())
	if err != nil {
		return bad(fmt.Errorf("unsupported argument type: %w", err))
	}
	encodeValue, value, err := codecFor[R](p.codec())
	if err != nil {
		return bad(fmt.Errorf("unsupported return type: %w", err))
	}
	p.functions[name] = func(env *ExecutorEnv) executor.Function {
		return func(ctx context.Context, data []byte) ([]byte, error) {
			a, err := decodeArg(data)
			if err != nil {
				return nil, fmt.Errorf("decode argument: %w", err)
			}
			r, err := fn(env.with(ctx), a)
			if err != nil {
				return nil, p.withCauses(err)
			}
			out, err := encodeValue(r)
			if err != nil {
				return nil, fmt.Errorf("encode return value: %w", err)
			}
			return out, nil
		}
	}
	return Func[A, R]{name: name, arg: arg, ret: value}
}
