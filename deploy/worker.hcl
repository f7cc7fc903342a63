# /etc/hearth/worker.hcl: a worker that offers all of its machine. See
# docs/reference/configuration.md.

network {
  bind = "10.0.0.9"
}

gossip {
  join = ["10.0.0.1:7072", "10.0.0.2:7072", "10.0.0.3:7072"]
}

# The output of hearth operator ca issue, owned by root.
tls {
  dir = "/etc/hearth/worker-tls"
}

# With TLS, work runs as its authenticated owner. Other work runs as hearth-jobs.
# Its directories must be outside the data directory, which only root may enter.
worker {
  work_dir = "/var/lib/hearth-work"

  # Each user's work gets a private /tmp, /var/tmp and /dev/shm, and does not see other users' processes.
  sandbox = true
}

# To run Apache Spark, list its installations. Each one's conf/spark-env.sh is honoured.
# spark {
#   homes = ["/opt/spark"]
# }
