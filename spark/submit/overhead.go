package submit

import (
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
	least, err := r.size(minKey, 384, 1<<20)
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
	o.BaseMiB, baseErr = r.size(prefix+"memoryOverhead", o.BaseMiB, 1<<20)
	if prefix == executorPrefix {
		o.PySparkMiB, pythonErr = r.size(prefix+"pyspark.memory", 0, 1<<20)
		if strings.EqualFold(r.property("spark.memory.offHeap.enabled", ""), "true") {
			o.OffHeapMiB, offHeapErr = r.size("spark.memory.offHeap.size", 0, 1)
		}
	}
	return o, errors.Join(err, baseErr, pythonErr, offHeapErr)
}

// size reads a property, and rounds it down to MiB. A number without a unit counts bare bytes each.
func (r Request) size(key string, fallbackMiB, bare int64) (int64, error) {
	text := r.property(key, "")
	if text == "" {
		return fallbackMiB, nil
	}
	bytes, err := model.ParseSize(text, bare)
	if err != nil {
		return 0, fmt.Errorf("%w: %s=%.64q: must be a size such as 512m or 4g",
			model.ErrInvalid, key, r.Properties[key])
	}
	return bytes >> 20, nil
}
