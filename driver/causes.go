package driver

import (
	"errors"
	"fmt"
	"strings"

	"github.com/hearthd/hearth/executor"
	"github.com/hearthd/hearth/model"
)

// cause is a registered error. Its name is what travels.
type cause struct {
	name string
	err  error
}

// causeEnd follows each name on the way.
const causeEnd = "\x00"

// RegisterError makes a sentinel error known under a name that is unique among the
// program's errors. If errors.Is finds it in the error of a function, it finds it in the
// driver's *CallError too. Like Register it must be called in setup, and a problem is
// reported by Main.
func RegisterError(p *Program, name string, sentinel error) {
	var err error
	switch {
	case name == "" || len(name) > model.MaxFunctionName || strings.Contains(name, causeEnd):
		err = fmt.Errorf("%w: the name must have 1 to %d bytes, none of them NUL", model.ErrInvalid, model.MaxFunctionName)
	case sentinel == nil:
		err = fmt.Errorf("%w: there is no error", model.ErrInvalid)
	case p.causesOf(name) != nil:
		err = fmt.Errorf("%w: the name is taken", model.ErrInvalid)
	case len(p.causes) >= MaxErrors:
		err = fmt.Errorf("%w: more than %d errors", model.ErrTooLarge, MaxErrors)
	default:
		p.causes = append(p.causes, cause{name, sentinel})
		return
	}
	p.errs = append(p.errs, fmt.Errorf("register error %q: %w", name, err))
}

// withCauses adds to the error of a function the names of the registered ones in it.
func (p *Program) withCauses(err error) error {
	var names []byte
	for _, c := range p.causes {
		if errors.Is(err, c.err) {
			names = append(names, c.name+causeEnd...)
		}
	}
	if names == nil {
		return err
	}
	return &executor.DetailError{Err: err, Detail: names}
}

// causesOf finds the errors that withCauses has named.
func (p *Program) causesOf(names string) (errs []error) {
	for name := range strings.SplitSeq(names, causeEnd) {
		for _, c := range p.causes {
			if c.name == name {
				errs = append(errs, c.err)
			}
		}
	}
	return errs
}
