//go:build linux

package logfile

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
)

func TestMasker_MasksHoweverTheOutputIsSplit(t *testing.T) {
	values := []string{"hearth-spark:d/1:00ff", "wJalr/K7MDENG+h\n", "postgres", "", "first line\nsecond line"}
	for text, want := range map[string]string{
		"{a=hearth-spark:d/1:00ff, b=wJalr/K7MDENG+h}\n": "{a=#, b=#}\n",
		"wJalr/K7MDENG+hwJalr/K7MDENG+h":                 "##",
		"hearth-hearth-spark:d/1:00ff":                   "hearth-#",
		"<first line\nsecond line>":                      "<#>",
		"user postgres has hearth-spark:":                "user postgres has hearth-spark:",
	} {
		for size := 1; size <= len(text); size++ {
			m := newMasker(values)
			var got []byte
			for part := range slices.Chunk([]byte(text), size) {
				got = append(got, m.next(part)...)
				clear(part) // the stream reuses its buffer
			}
			diff(t, fmt.Sprintf("%q in parts of %d bytes", text, size), string(append(got, m.rest()...)), strings.ReplaceAll(want, "#", maskText))
		}
	}
}

func TestMasker_HoldsBackOnlyTheStartOfASecret(t *testing.T) {
	for text, want := range map[string]string{"a line\n": "a line\n", "\r50%": "\r50%", "key: hearth-": "key: "} {
		diff(t, "written immediately", string(newMasker([]string{"hearth-spark:d/1:00ff"}).next([]byte(text))), want)
	}
}

func TestStream_MasksWithAndWithoutRotation(t *testing.T) {
	for _, maxBytes := range []int64{0, 1 << 20} {
		path := filepath.Join(t.TempDir(), "out")
		st, err := Open(path, Options{MaxBytes: maxBytes, KeepFiles: 1, Masked: []string{"correct-horse"}}, &sync.Pool{})
		if err != nil {
			t.Fatal(err)
		}
		st.Print("java -Dx=correct-horse\n")
		if _, err := unix.Write(int(st.Fd()), []byte("correct-horse is correct")); err != nil {
			t.Fatal(err)
		}
		st.Start()
		<-st.Done()
		got, _ := os.ReadFile(path)
		diff(t, "the file", string(got), "java -Dx="+maskText+"\n"+maskText+" is correct")
	}
}

func BenchmarkMasker(b *testing.B) {
	const line = "27/01/08 16:00:00 INFO TaskSetManager: Finished task 3.0 in stage 1.0 (TID 7) in 52 ms on host2 (executor 0) (4/8)\n"
	output := bytes.Repeat([]byte(line), copyBufferBytes/len(line))
	var values []string
	for _, start := range []string{"hearth-spark:", "hearthUI", "a1", "e7", "0c", "wJ", "s3", "t0"} {
		values = append(values, start+strings.Repeat("5f", 32))
	}
	m := newMasker(values)
	b.SetBytes(int64(len(output)))
	for b.Loop() {
		m.next(output)
	}
}
