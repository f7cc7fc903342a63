package cmdutil

import (
	"reflect"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hearthd/hearth/model"
)

// UseTypedValues makes the integer and boolean flags of cmd and its subcommands read values like the rest of Hearth.
// pflag would take 010 for eight, and refuse --wait=yes.
func UseTypedValues(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		switch reflect.TypeOf(f.Value).String() { // Value.Type would also match the flags of package config
		case "*pflag.boolValue":
			f.Value = respelled[bool]{f.Value, model.ParseBool, strconv.FormatBool}
		case "*pflag.intValue", "*pflag.int32Value", "*pflag.int64Value":
			f.Value = respelled[int]{f.Value, model.ParseInt, strconv.Itoa}
		}
	})
	for _, sub := range cmd.Commands() {
		UseTypedValues(sub)
	}
}

type respelled[T any] struct {
	pflag.Value
	parse  func(string) (T, error)
	format func(T) string
}

func (v respelled[T]) Set(text string) error {
	parsed, err := v.parse(text)
	if err != nil {
		return err
	}
	return v.Value.Set(v.format(parsed))
}

// Since is the flag --since, which takes a duration or a date.
type Since struct {
	// Text is the default until the flag is set. It may be empty.
	Text string
	// UTC makes a date mean a day in UTC instead of this machine's time zone.
	UTC bool
}

// Type implements pflag.Value.
func (*Since) Type() string { return "time" }

func (s *Since) String() string { return s.Text }

// Set implements pflag.Value.
func (s *Since) Set(text string) error {
	s.Text = text
	_, err := s.start()
	return err
}

func (s *Since) start() (time.Time, error) {
	now := time.Now()
	if s.UTC {
		now = now.UTC()
	}
	return model.ParseSince(s.Text, now)
}

// Ms returns the start of the period in Unix milliseconds, or 0 if Text is empty.
func (s *Since) Ms() int64 {
	start, err := s.start()
	if err != nil { // Set has checked any other text
		return 0
	}
	return max(1, start.UnixMilli())
}

// ExpiresVar adds the flag --expires, which takes a lifetime or the date on which it ends.
func ExpiresVar(fs *pflag.FlagSet, p *time.Duration, value time.Duration, usage string) {
	*p = value
	fs.Var(expiry{(*duration)(p)}, "expires", usage)
}

type expiry struct{ *duration }

func (expiry) Type() string { return "time" }

func (e expiry) Set(text string) error {
	life, err := model.ParseExpiry(text, time.Now())
	*e.duration = duration(life)
	return err
}
