oidc {
  issuer = "http://id.example.org"
}
http {
  client_auth = "require"
}
# want: default: oidc.client_id: must not be empty
# want: default: oidc.client_secret_file: must not be empty
# want: master-oidc.bad.hcl:2: oidc.issuer "http://id.example.org": must be an https:// URL without a query, exactly as the provider states it
# want: master-oidc.bad.hcl:2: oidc.issuer "http://id.example.org": requires TLS and access.tokens = "required"
# want: master-oidc.bad.hcl:5: http.client_auth "require": must be auto or optional for single sign-on
