# want: worker-capability.bad.hcl:3: worker.labels "hearth/memory-limit=true": must not start with hearth/, which is for the capabilities that a worker detects
worker {
  labels = ["hearth/memory-limit=true"]
}
