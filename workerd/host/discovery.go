//go:build linux

package host

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hearthd/hearth/internal/hang"
	"github.com/hearthd/hearth/model"
)

// Limits of a discovery script.
const (
	DiscoveryTimeout = 30 * time.Second
	// discoveryWait is how long to wait for leftover child processes to close the output pipes.
	discoveryWait = time.Second
	// maxDiscoveryBytes limits stdout.
	maxDiscoveryBytes = 1 << 20
	maxDiscoveryError = 512 // bytes of stderr included in errors
)

// Discover runs the discovery scripts and merges their results with the configured resources. Any
// script failure is an error, because a worker with missing resources would appear healthy.
func Discover(
	ctx context.Context, configured model.Resources, scripts map[string]string, environ []string,
) (model.Resources, error) {
	return discoverWithin(ctx, DiscoveryTimeout, configured, scripts, environ)
}

// discoverWithin is Discover with a time limit for each script. A script prints the addresses of one resource, such
// as the IDs of the host's GPUs.
func discoverWithin(
	ctx context.Context, limit time.Duration, configured model.Resources, scripts map[string]string, environ []string,
) (model.Resources, error) {
	out := configured.Clone()
	if out == nil && len(scripts) > 0 {
		out = make(model.Resources, len(scripts))
	}
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(scripts)) {
		path := scripts[name]
		if _, twice := out[name]; twice {
			errs = append(errs, fmt.Errorf(
				"discover resource %s: already configured; remove either the resource or the script %s", name, path))
			continue
		}
		addrs, err := runDiscovery(ctx, limit, name, path, environ)
		if err == nil {
			err = CheckResources(model.Resources{name: addrs})
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("discover resource %s: script %s: %w", name, path, err))
			continue
		}
		out[name] = addrs
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return out, CheckResources(out)
}

// CheckHealth runs an operator's shell command. Its error has the start of the command's output.
func CheckHealth(ctx context.Context, limit time.Duration, command string, environ []string) error {
	output := &limitedBuffer{limit: maxDiscoveryError}
	err := runScript(ctx, limit, []string{"/bin/sh", "-c", command}, environ, output, output)
	if err == nil || errors.Is(err, exec.ErrWaitDelay) {
		return nil
	}
	if text := strings.TrimSpace(output.buf.String()); text != "" {
		return fmt.Errorf("%w: %q", err, model.RedactText(text))
	}
	return err
}

// runScript runs argv as the worker's user in its own process group, which it kills after limit. A busy
// host extends that.
func runScript(ctx context.Context, limit time.Duration, argv, environ []string, stdout, stderr io.Writer) error {
	ctx, cancel := hang.WithTimeout(ctx, limit, hang.CPUBusy)
	defer cancel()
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Stdout, cmd.Stderr = stdout, stderr
	cmd.Env = withoutHearthVars(environ)
	cmd.Dir = "/"
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = discoveryWait
	err := cmd.Run()
	switch {
	case ctx.Err() != nil && errors.Is(ctx.Err(), context.DeadlineExceeded):
		return fmt.Errorf("timed out after %s", limit)
	case err != nil:
		return fmt.Errorf("failed: %w", err)
	}
	return nil
}

// runDiscovery runs one script, which prints one JSON object, as in Spark.
func runDiscovery(ctx context.Context, limit time.Duration, name, path string, environ []string) ([]string, error) {
	stdout, stderr := &limitedBuffer{limit: maxDiscoveryBytes}, &limitedBuffer{limit: maxDiscoveryError}
	switch err := runScript(ctx, limit, []string{path}, environ, stdout, stderr); {
	case err != nil:
		return nil, fmt.Errorf("%w%s", err, stderrSuffix(stderr))
	case stdout.truncated:
		return nil, fmt.Errorf("output must be at most %d bytes", maxDiscoveryBytes)
	}
	return parseDiscovery(name, stdout.buf.Bytes())
}

// parseDiscovery reads {"name": "gpu", "addresses": ["0", "1"]}.
func parseDiscovery(name string, text []byte) ([]string, error) {
	var found struct {
		Name      string   `json:"name"`
		Addresses []string `json:"addresses"`
	}
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&found); err != nil {
		return nil, fmt.Errorf(`must print one JSON object such as {"name": "%s", "addresses": ["0", "1"]}: %w`,
			name, err)
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return nil, errors.New("unexpected output after the JSON object")
	}
	if found.Name != name {
		return nil, fmt.Errorf("expected resource %q, got %q", name, found.Name)
	}
	seen := make(map[string]bool, len(found.Addresses))
	for _, a := range found.Addresses {
		if a == "" || len(a) > model.MaxNameBytes || seen[a] {
			return nil, fmt.Errorf("address %.64q is empty, longer than %d bytes or a duplicate", a, model.MaxNameBytes)
		}
		seen[a] = true
	}
	return found.Addresses, nil
}

// limitedBuffer keeps the first limit bytes written to it.
type limitedBuffer struct {
	buf       bytes.Buffer
	limit     int
	truncated bool
}

func (b *limitedBuffer) Write(p []byte) (int, error) {
	if room := b.limit - b.buf.Len(); len(p) > room {
		b.buf.Write(p[:room])
		b.truncated = true
	} else {
		b.buf.Write(p)
	}
	return len(p), nil
}

func stderrSuffix(stderr *limitedBuffer) string {
	if text := strings.TrimSpace(stderr.buf.String()); text != "" {
		return fmt.Sprintf("; stderr: %q", text)
	}
	return ""
}

func withoutHearthVars(environ []string) []string {
	return slices.DeleteFunc(slices.Clone(environ), func(kv string) bool { return strings.HasPrefix(kv, "HEARTH_") })
}

// CheckResources validates r against the limits that the leader enforces.
func CheckResources(r model.Resources) error {
	if len(r) > model.MaxResourceNames {
		return fmt.Errorf("%d named resources, at most %d", len(r), model.MaxResourceNames)
	}
	for name, addrs := range r {
		if name == "" || len(name) > model.MaxNameBytes {
			return fmt.Errorf("resource name %q: want 1 to %d bytes", name, model.MaxNameBytes)
		}
		if len(addrs) == 0 || len(addrs) > model.MaxAddresses {
			return fmt.Errorf("resource %s: %d addresses, want 1 to %d", name, len(addrs), model.MaxAddresses)
		}
	}
	return nil
}
