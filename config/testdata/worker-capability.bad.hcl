# want: worker-capability.bad.hcl:3: worker.labels "hearth/memory-limit=true": names that start with hearth/ are built in, for the capabilities that a worker detects
worker {
  labels = ["hearth/memory-limit=true"]
}
