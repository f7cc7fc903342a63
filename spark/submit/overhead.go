package submit

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/hearthd/hearth/model"
)

// DefaultOverhead returns the memoryOverhead of a process that sets none, like Spark's
// ResourceProfile.calculateOverHeadMemory. factorKey and minKey name the entries of props that override
// Spark's defaults. Errors wrap model.ErrInvalid.
func DefaultOverhead(heapMiB int64, props map[string]string, factorKey, minKey string) (int64, error) {
	r := Request{Properties: props}
	factor, err := strconv.ParseFloat(r.property(factorKey, "0.1"), 64)
	if valid := err == nil && factor > 0 && factor*float64(heapMiB) <= model.MaxMemoryMiB; !valid {
		return 0, fmt.Errorf("%w: %s=%.64q: must be a positive fraction of the heap, such as 0.2",
			model.ErrInvalid, factorKey, props[factorKey])
	}
	least, err := r.size(minKey, 384, "m")
	return max(int64(factor*float64(heapMiB)), least), err
}

const (
	driverPrefix   = "spark.driver."
	executorPrefix = "spark.executor."
)

// overhead returns what YARN would add to the heap of the driver or of an executor.
func (r Request) overhead(prefix string, heapMiB int64) (o model.Overhead, err error) {
	var baseErr, pythonErr, offHeapErr error
	o.BaseMiB, err = DefaultOverhead(heapMiB, r.Properties, prefix+"memoryOverheadFactor", prefix+"minMemoryOverhead")
	o.BaseMiB, baseErr = r.size(prefix+"memoryOverhead", o.BaseMiB, "m")
	if prefix == executorPrefix {
		o.PySparkMiB, pythonErr = r.size(prefix+"pyspark.memory", 0, "m")
		if strings.EqualFold(r.property("spark.memory.offHeap.enabled", ""), "true") {
			o.OffHeapMiB, offHeapErr = r.size("spark.memory.offHeap.size", 0, "b")
		}
	}
	return o, errors.Join(err, baseErr, pythonErr, offHeapErr)
}

// size reads a property like Spark's JavaUtils.byteStringAs, and rounds it down to MiB. A bare number has
// the given unit.
func (r Request) size(key string, fallbackMiB int64, unit string) (int64, error) {
	text := strings.ToLower(r.property(key, ""))
	if text == "" {
		return fallbackMiB, nil
	}
	suffix := strings.TrimLeft(text, "0123456789")
	n, err := strconv.ParseInt(strings.TrimSuffix(text, suffix), 10, 64)
	shifts := map[string]int{"": 0, "k": 10, "m": 20, "g": 30, "t": 40, "ki": 10, "mi": 20, "gi": 30, "ti": 40}
	shift, known := shifts[strings.TrimSuffix(cmp.Or(suffix, unit), "b")]
	if err != nil || !known || n > int64(model.MaxMemoryMiB)<<20>>shift {
		return 0, fmt.Errorf("%w: %s=%.64q: must be a size such as 512m or 4g",
			model.ErrInvalid, key, r.Properties[key])
	}
	return n << shift >> 20, nil
}
