//go:build linux

package launcher

import (
	"strconv"
	"strings"

	"github.com/hearthd/hearth/wire"
)

const gpuResource = "gpu"

// selectGPUs sets the variables that hide all GPUs but those of lr, if the worker offers any.
func (l *Launcher) selectGPUs(env map[string]string, lr *wire.LaunchRequest) {
	gpus := lr.Resources[gpuResource]
	if !l.GPUs && len(gpus) == 0 {
		return
	}
	for _, name := range []string{"CUDA_VISIBLE_DEVICES", "HIP_VISIBLE_DEVICES", "GPU_DEVICE_ORDINAL"} {
		env[name] = strings.Join(gpus, ",")
	}
	// AMD's HIP and OpenCL may ignore an empty list, but the runtime below them does not. It gets no other
	// list, because it would renumber the devices before the variables above select among them.
	if len(gpus) == 0 {
		env["ROCR_VISIBLE_DEVICES"] = ""
	}
}

// addressesOf returns the addresses of a resource for lr's resources file. Spark's libraries use those of
// GPUs as device ordinals, which count only the visible devices.
func addressesOf(lr *wire.LaunchRequest, resource string) []string {
	if resource != gpuResource || !lr.Spec.UsesSpark() {
		return lr.Resources[resource]
	}
	ordinals := make([]string, len(lr.Resources[resource]))
	for i := range ordinals {
		ordinals[i] = strconv.Itoa(i)
	}
	return ordinals
}
