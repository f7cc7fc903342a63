//go:build e2e && spark

package spark

import (
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

// ranksSee runs PySpark's TorchDistributor up to the point where it would start torch, and returns
// CUDA_VISIBLE_DEVICES as each rank has it then.
const ranksSee = `
def ranks_see(ranks):
    from pyspark.ml.torch.distributor import TorchDistributor
    from pyspark.sql import SparkSession
    def instead_of_torch(*args, **kwargs):
        import os
        from pyspark import BarrierTaskContext
        return BarrierTaskContext.get().allGather(os.environ["CUDA_VISIBLE_DEVICES"])
    SparkSession.builder.getOrCreate()
    distributor = TorchDistributor(num_processes=ranks, local_mode=False, use_gpu=True)
    return " ".join(sorted(distributor._run_distributed_training(instead_of_torch, print, print, None)))
`

func TestSparkResources_EachTaskGetsItsOwnGPU(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) { // ranksSee calls a private method as Spark 4 has it
		c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1}, s)
		c.RestartWith(t, c.Workers[0], "--offer-resource", "gpu=4,5")
		t.Setenv("PYSPARK_DRIVER_PYTHON", e2e.ConnectPython(t))
		conf := e2e.SparkConf{
			"spark.pyspark.python": e2e.ConnectPython(t), "spark.executor.cores": "2", "spark.cores.max": "2",
			"spark.executor.resource.gpu.amount": "2", "spark.task.resource.gpu.amount": "1",
		}
		d := s.StartDriver(t, e2e.SparkURL(c.Masters...), conf)
		d.AwaitExecutors(t, 1)
		d.Eval(t, ranksSee)
		d.Want(t, "ranks_see(2)", `"4 5"`)

		d.Eval(t, "sc.stop()")
		conf["spark.task.resource.gpu.amount"] = "0.5"
		d.StartContext(t, e2e.SparkURL(c.Masters...), conf)
		d.Want(t, `sc.range(1, numSlices=1).map(lambda _: __import__("os").environ["CUDA_VISIBLE_DEVICES"]).first()`, `"4,5"`)
	})
}
