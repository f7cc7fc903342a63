oidc {
  roles  = { "/analysts" = "admin" }
  groups = { "/analysts" = "/analysts" }
}
# want: master-oidc-groups.bad.hcl:2: oidc.roles "/analysts=admin": role "admin": must be viewer, submitter or operator
# want: master-oidc-groups.bad.hcl:3: oidc.groups "/analysts=/analysts": group "/analysts": name must be 1 to 64 letters, digits, '-' and '_'
