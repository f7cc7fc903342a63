# want: master-hints.bad.hcl:5: archive_stor: no such key; did you mean archive.store?
# want: master-hints.bad.hcl:6: log_level: no such key; did you mean log.level?
# want: master-hints.bad.hcl:8: cluster.default_cores: no such key; change it in the running cluster with hearth settings set default_cores=VALUE

archive_stor = "/logs"
log_level    = "debug"
cluster {
  default_cores = 8
}
