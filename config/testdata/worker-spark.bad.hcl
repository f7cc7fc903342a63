# want: worker-spark.bad.hcl:4: worker.labels "spark/3.5=true": must not start with spark/, which is for Spark installations; use --spark-home
# want: worker-spark.bad.hcl:11: spark.shuffle_port "8081": must differ from network.http_port
worker {
  labels = ["spark/3.5=true"]
}
tls {
  dir = "/etc/hearth/tls"
}
spark {
  shuffle_service = true
  shuffle_port    = 8081
}
