---
galaxy_info:
  role_name: hearth
  namespace: hearthd
  author: Hearth maintainers
  description: Installs and upgrades a Hearth cluster. Run it through site.yml, which orders the hosts.
  license: Apache-2.0
  min_ansible_version: "2.19"
