# /etc/hearth/master.hcl: one of three masters. See docs/reference/configuration.md.

network {
  bind = "10.0.0.1"
}

gossip {
  join = ["10.0.0.2:7072", "10.0.0.3:7072"]
}

raft {
  bootstrap_expect = 3
}

# The output of hearth operator ca issue, owned by the user hearth-master.
tls {
  dir = "/etc/hearth/master-tls"
}

access {
  tokens = "required"
}

# With TLS or tokens, Spark's port 7077 stays closed until all masters have the key of users' Spark secrets.
# spark {
#   secret_file = "/etc/hearth/spark-secret"
# }
