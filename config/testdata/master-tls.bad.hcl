# want: default: tls.cert_file: required for TLS; set tls.dir or all of ca_file, cert_file and key_file
# want: master-tls.bad.hcl:9: tls.key_file: required for TLS; set tls.dir or all of ca_file, cert_file and key_file
# want: master-tls.bad.hcl:13: network.advertise "host:7070": must be a host without a port
# want: default: gossip.key_file: required when bind is not a loopback address; create a key with hearth operator gossip keys generate and use it on all nodes
# want: master-tls.bad.hcl:16: http.client_auth "none": must be one of auto, require, optional
# want: master-tls.bad.hcl:17: http.cert_file "/ui.pem": set both http.cert_file and http.key_file, or neither
tls {
  ca_file  = "/ca.pem"
  key_file = ""
}
network {
  bind      = "10.0.0.1"
  advertise = "host:7070"
}
http {
  client_auth = "none"
  cert_file   = "/ui.pem"
}
