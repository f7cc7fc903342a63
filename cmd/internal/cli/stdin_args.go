package cli

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
)

// stdinArgsFlag is how the Python package keeps values off the command line, which every local user can read.
// "hearth --stdin-args=2 wait" reads two more arguments from stdin, each of which ends with a NUL byte. The count
// exposes input that was cut short, and a value that contains NUL. The flag is not part of the public interface.
const stdinArgsFlag = "--stdin-args="

// expandStdinArgs returns args unchanged unless they begin with stdinArgsFlag.
func expandStdinArgs(args []string, stdin io.Reader) ([]string, error) {
	if len(args) == 0 || !strings.HasPrefix(args[0], stdinArgsFlag) {
		return args, nil
	}
	data, err := io.ReadAll(stdin)
	if err != nil {
		return nil, fmt.Errorf("read arguments: %w", err)
	}
	more := strings.Split(string(data), "\x00")
	count := len(more) - 1
	if args[0] != stdinArgsFlag+strconv.Itoa(count) {
		return nil, fmt.Errorf("%s: got %d arguments; an argument must not contain a NUL byte", args[0], count)
	}
	return slices.Concat(args[1:], more[:count]), nil
}
