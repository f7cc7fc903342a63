# want: master-timeouts.bad.hcl:5: scheduler.worker_unreachable_timeout "3s": must be at least worker_failed_timeout (4s)
# want: master-timeouts.bad.hcl:6: scheduler.singleton_lease "2s": must be between 3s and 1h

scheduler {
  worker_unreachable_timeout = "3s"
  singleton_lease            = "2s"
}
