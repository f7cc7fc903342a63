package config

import (
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"

	"github.com/hearthd/hearth/internal/usertext"
)

// readText is readRegular for text. comments are as for usertext.Decode.
func readText(path string, limit int64, comments ...*regexp.Regexp) (string, error) {
	data, err := readRegular(path, limit)
	if err != nil {
		return "", err
	}
	return usertext.Decode(data, comments...)
}

// readPEM is readRegular for certificates and keys, between which a file may have anything.
func readPEM(path string) ([]byte, error) {
	data, err := readRegular(path, maxCAFileBytes)
	return []byte(usertext.Lenient(data)), err
}

// readRegular reads a regular file of at most limit bytes. It checks the type first, because
// opening a pipe or device can block.
func readRegular(path string, limit int64) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("must be a readable file: %w", err)
	}
	if !info.Mode().IsRegular() {
		return nil, errors.New("must be a regular file")
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("must be a readable file: %w", err)
	}
	defer f.Close()
	src, err := io.ReadAll(io.LimitReader(f, limit+1))
	if err != nil {
		return nil, fmt.Errorf("must be a readable file: %w", err)
	}
	if int64(len(src)) > limit {
		return nil, fmt.Errorf("must be at most %d bytes", limit)
	}
	return src, nil
}
