# want: master-queues.bad.hcl:9: cluster.queue: must have one name, as in queue "NAME" { ... }
# want: master-queues.bad.hcl:11: cluster.queue.etl.weight "0": must be an integer between 1 and 1048576
# want: master-queues.bad.hcl:12: cluster.queue.etl.max_core: no such key; did you mean max_cores?
# want: master-queues.bad.hcl:14: cluster.queue "etl": duplicate block
# want: master-queues.bad.hcl:15: cluster.queue: invalid: queue "a b": name may contain only letters, digits, '-', '_' and '.'
# want: master-queues.bad.hcl:17: cluster.user.ann.weight: no such key
# want: master-queues.bad.hcl: cluster: invalid: preempt_grace 0s: must be between 1ms and 24h0m0s
cluster {
  queue {}
  queue "etl" {
    weight   = 0
    max_core = 4
  }
  queue "etl" {}
  queue "a b" {}
  user "ann" {
    weight = 2
  }
  preempt_grace = "0s"
}
