# want: master-values.bad.hcl:18: network.grpc_port "-1": must be a port between 1 and 65535, or 0 to let the kernel choose
# want: master-values.bad.hcl:19: network.raft_port "65536": must be a port between 1 and 65535, or 0 to let the kernel choose
# want: master-values.bad.hcl:20: network.http_port "80.5": must be a port between 1 and 65535, or 0 to let the kernel choose
# want: master-values.bad.hcl:23: spark.reverse_proxy "maybe": must be true or false
# want: master-values.bad.hcl:24: spark.connect_idle_timeout "5": must be a duration with a unit, such as 30s, 90m, 12h or 7d
# want: master-values.bad.hcl:27: raft.bootstrap_expect "0": must be an integer between 1 and 9
# want: master-values.bad.hcl:28: raft.preset "slow": must be one of lan, fast, wan
# want: master-values.bad.hcl:29: raft.snapshot_interval: no such key
# want: master-values.bad.hcl:32: gossip.join: must be a list of strings, not string
# want: master-values.bad.hcl:35: scheduler.singleton_lease "1d": must be between 3s and 1h
# want: master-values.bad.hcl:36: scheduler.worker_unreachable_timeout: must have a value
# want: master-values.bad.hcl:37: scheduler.worker_failed_timeout: variables not allowed: Variables may not be used here.
# want: master-values.bad.hcl:40: log.level "loud": must be one of trace, debug, info, warn, error
# want: master-values.bad.hcl:41: log.format "xml": must be one of text, json

# An invalid value of every kind.
network {
  grpc_port = -1
  raft_port = 65536
  http_port = 80.5
}
spark {
  reverse_proxy        = "maybe"
  connect_idle_timeout = "5"
}
raft {
  bootstrap_expect  = 0
  preset            = "slow"
  snapshot_interval = "5s" # only tests may set it, and not in a file
}
gossip {
  join = "m1,m2"
}
scheduler {
  singleton_lease            = "1d"
  worker_unreachable_timeout = null
  worker_failed_timeout      = never
}
log {
  level  = "loud"
  format = "xml"
}
