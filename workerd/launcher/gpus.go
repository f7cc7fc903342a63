//go:build linux

package launcher

import (
	"cmp"
	"errors"
	"io/fs"
	"slices"
	"strconv"
	"strings"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/spark/sparkconf"
	"github.com/hearthd/hearth/wire"
)

const gpuResource = "gpu"

// allGPUsWarning starts the stderr of an executor for which seesAllGPUs is true.
const allGPUsWarning = "this executor sees all GPUs of the host, because its tasks divide its GPUs; " +
	`each task must use only the addresses in TaskContext.resources()["gpu"]`

// seesAllGPUs reports whether lr is a Spark executor that gets the host's GPU numbers and no CUDA_VISIBLE_DEVICES, as
// on Standalone. That is so if its tasks divide its GPUs. TorchDistributor and spark-rapids-ml assume that the variable
// already names a task's own GPUs if it is set, so all tasks would take the first.
//
// Other addresses, such as UUIDs, must still become ordinals, because those libraries accept only numbers.
func seesAllGPUs(lr *wire.LaunchRequest) bool {
	gpus := lr.Resources[gpuResource]
	notNumber := func(address string) bool { return strings.Trim(address, "0123456789") != "" }
	divided := lr.Profile == 0 && slices.Contains(lr.Spec.Command.Env, sparkconf.DividedGPUsEnv)
	return lr.Spec.Kind == model.KindSpark && divided && len(gpus) > 1 && !slices.ContainsFunc(gpus, notNumber)
}

// selectGPUs sets the variables that hide all GPUs but those of lr, if the worker offers any. inherited is the
// worker's environment.
func (l *Launcher) selectGPUs(env map[string]string, lr *wire.LaunchRequest, inherited []string) {
	gpus := lr.Resources[gpuResource]
	if !l.GPUs && len(gpus) == 0 {
		return
	}
	// Operators take the numbers from nvidia-smi, which sorts by PCI address. CUDA would put the fastest card first.
	env["CUDA_DEVICE_ORDER"] = cmp.Or(launch.ParseEnv(inherited)["CUDA_DEVICE_ORDER"], "PCI_BUS_ID")
	for _, name := range []string{"CUDA_VISIBLE_DEVICES", "HIP_VISIBLE_DEVICES", "GPU_DEVICE_ORDINAL"} {
		if seesAllGPUs(lr) {
			delete(env, name)
		} else {
			env[name] = strings.Join(gpus, ",")
		}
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
	if resource != gpuResource || !lr.Spec.UsesSpark() || seesAllGPUs(lr) {
		return lr.Resources[resource]
	}
	ordinals := make([]string, len(lr.Resources[resource]))
	for i := range ordinals {
		ordinals[i] = strconv.Itoa(i)
	}
	return ordinals
}

// CheckCUDA returns an error if the host with the file system root has NVIDIA's driver but not the device of its
// module nvidia_uvm. CUDA creates that on first use through a setuid program, which a sandboxed job cannot run.
func CheckCUDA(root fs.FS) error {
	_, driverErr := fs.Stat(root, "proc/driver/nvidia")
	_, deviceErr := fs.Stat(root, "dev/nvidia-uvm")
	if driverErr == nil && errors.Is(deviceErr, fs.ErrNotExist) {
		return errors.New("/dev/nvidia-uvm is missing: run `nvidia-modprobe -u -c 0` as root, now and at every boot")
	}
	return nil
}
