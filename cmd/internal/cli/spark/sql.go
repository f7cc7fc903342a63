package spark

import (
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hearthd/hearth/cmd/internal/cli/submit"
	"github.com/hearthd/hearth/spark/launch"
)

// sqlOption is an option of spark-sql, such as --hivevar, with its value.
type sqlOption struct{ name, value string }

// sqlFlags holds the options of spark-sql in their order. They may precede or follow the SQL file.
type sqlFlags []sqlOption

// bind adds the flags to fs. Before the file, -d means --detach, so defineShorthand is empty there.
func (f *sqlFlags) bind(fs *pflag.FlagSet, defineShorthand string) {
	add := func(flag, shorthand, option, usage string) {
		fs.FuncP(flag, shorthand, usage, func(value string) error {
			if value == "vevar" || value == "veconf" { // -hivevar would otherwise print the help and succeed
				return fmt.Errorf("write --hi%s with two dashes", value)
			}
			*f = append(*f, sqlOption{option, value})
			return nil
		})
	}
	add("hivevar", "", "--hivevar", "value for ${NAME} in the SQL file, as `NAME=VALUE` (repeatable)")
	add("define", defineShorthand, "--hivevar", "another name for --hivevar `NAME=VALUE`")
	add("hiveconf", "", "--hiveconf", "Hive property, as `KEY=VALUE` (repeatable)")
	add("init", "i", "-i", "SQL `file` to run first (repeatable)")
	add("database", "", "--database", "`name` of the database in which the SQL file starts")
}

// parse adds the options that follow the SQL file.
func (f *sqlFlags) parse(args []string) error {
	const rule = "after a SQL file, only --hivevar, -d, --hiveconf, -i and --database may follow; " +
		"put other flags before the file"
	args = slices.Clone(args)
	for i, arg := range args {
		if slices.Contains([]string{"-hivevar", "-hiveconf", "-define", "-database"}, arg) { // as Hive accepts them
			args[i] = "-" + arg
		}
	}
	fs := pflag.NewFlagSet("", pflag.ContinueOnError)
	fs.SetOutput(io.Discard)
	f.bind(fs, "d")
	if err := fs.Parse(args); err != nil {
		return fmt.Errorf("%w: %s", err, rule)
	}
	if fs.NArg() > 0 { // spark-sql would ignore it
		return fmt.Errorf("argument %q: %s", fs.Arg(0), rule)
	}
	return nil
}

// programArgs returns the arguments of an application, given those that follow it on the command line. For a SQL file,
// they are the options of spark-sql, and the files of -i are sent with the job.
func (f *sparkFlags) programArgs(cmd *cobra.Command, application string, given []string, ps *submit.Problems) []string {
	if f.module || f.class != "" || !launch.IsSQLFile(application) {
		ps.Add(f.checkNotSQL(application))
		return given
	}
	ps.Add(f.sql.parse(given))
	var args []string
	for _, o := range f.sql {
		switch {
		case o.name == "-i":
			o.value = f.shipInitFile(cmd, o.value, ps)
		case o.name != "--database" && strings.Index(o.value, "=") < 1:
			ps.Add(fmt.Errorf("%s %q: want NAME=VALUE", o.name, o.value))
		}
		args = append(args, o.name, o.value)
	}
	return args
}

// checkNotSQL refuses the options of spark-sql for another kind of application.
func (f *sparkFlags) checkNotSQL(application string) error {
	_, err := os.Stat(application)
	switch {
	case f.Detach && err != nil && assignmentStart.MatchString(application):
		return errors.New("-d before a SQL file means --detach: use --hivevar, or put -d after the file")
	case f.class != "" && launch.IsSQLFile(application):
		return errors.New("--class does not apply to a SQL file; remove it")
	case len(f.sql) > 0:
		return fmt.Errorf("%s applies only to a SQL file; put the arguments of %s after it", f.sql[0].name, application)
	}
	return nil
}

var assignmentStart = regexp.MustCompile(`^[\w.]+=`)

// shipInitFile is ship for a file that the project may already include.
func (f *sparkFlags) shipInitFile(cmd *cobra.Command, location string, ps *submit.Problems) string {
	if contents := f.Python.Contents; contents != nil {
		name, found := contents.Rules.Find(location)
		for _, entry := range contents.Listing {
			if found && entry.Name == name && entry.LeftOut == "" {
				return "./" + name
			}
		}
	}
	return f.ship("-i", locate(cmd, location), ps)
}
