# want: master-rules.bad.hcl:8: data_dir: must not be empty
# want: default: network.advertise: required when bind is the wildcard address 0.0.0.0
# want: master-rules.bad.hcl:10: network.bind "0.0.0.0": must be a loopback address unless TLS is configured; on a trusted network, set allow_insecure = true
# want: master-rules.bad.hcl:12: network.serf_port "9000": must differ from network.grpc_port
# want: master-rules.bad.hcl:18: scheduler.worker_failed_timeout "2s": must be between 3s and 1h
# want: default: raft.bootstrap_expect: required with gossip.join; set it to the initial number of masters

data_dir = ""
network {
  bind      = "0.0.0.0"
  grpc_port = 9000
  serf_port = 9000
}
gossip {
  join = ["m2"]
}
scheduler {
  worker_failed_timeout = "2s"
}
