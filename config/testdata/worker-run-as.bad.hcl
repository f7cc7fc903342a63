# want: worker-run-as.bad.hcl:3: worker.run_as "nobody": must come with a worker.work_dir outside data_dir, which is closed to that user
worker {
  run_as = "nobody"
}
