//go:build linux

package logfile

import (
	"bytes"
	"slices"
)

// maskText is what Spark and model.Redact show in place of a secret.
const maskText = "*********(redacted)"

// minMaskedBytes leaves out short secrets, such as a user name, which may also be words of the program's results.
const minMaskedBytes = 12

// MaxMaskedBytes is the length of the longest secret that is masked. It bounds the output that is held back.
const MaxMaskedBytes = 8 << 10

// masker replaces secrets in a stream, also those that are split across writes. To do so, it holds back the end of a
// write while that may be the start of a secret. It is not safe for concurrent use.
type masker struct {
	values [][]byte // the longest first, because one may contain another
	held   []byte
}

// newMasker returns nil, which masks nothing, if no value has a suitable length.
func newMasker(secrets []string) *masker {
	var values [][]byte
	for _, secret := range secrets {
		value := bytes.TrimSpace([]byte(secret))
		if len(value) >= minMaskedBytes && len(value) <= MaxMaskedBytes {
			values = append(values, value)
		}
	}
	if len(values) == 0 {
		return nil
	}
	slices.SortFunc(values, func(a, b []byte) int { return len(b) - len(a) })
	return &masker{values: values}
}

// next takes the next part of the stream, and returns what may be written now. The result may share memory with p.
func (m *masker) next(p []byte) []byte {
	if m == nil {
		return p
	}
	if len(m.held) > 0 {
		p = append(m.held, p...)
	}
	for _, value := range m.values {
		if bytes.Contains(p, value) { // ReplaceAll would copy p anyway
			p = bytes.ReplaceAll(p, value, []byte(maskText))
		}
	}
	end := len(p)
	for _, value := range m.values {
		end = min(end, unfinished(p, value))
	}
	m.held = bytes.Clone(p[end:])
	return p[:end]
}

// rest returns what is held back when the stream ends.
func (m *masker) rest() []byte {
	if m == nil {
		return nil
	}
	return m.held
}

// unfinished returns the offset of the longest end of p with which value starts, or len(p).
func unfinished(p, value []byte) int {
	for i := max(0, len(p)-len(value)); i < len(p); i++ {
		if p[i] == value[0] && bytes.HasPrefix(value, p[i:]) {
			return i
		}
	}
	return len(p)
}
