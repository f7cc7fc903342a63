---
# Copy this file, and see docs/operators/ansible.md. roles/hearth/defaults/main.yml lists all variables.
all:
  vars:
    ansible_user: admin # root, or an account that may use sudo
    hearth_dir: ~/prod # on your machine; has the CA's key
  children:
    hearth_masters: # one, three or five hosts, which also run workers
      hosts:
        10.0.0.1:
        10.0.0.2:
        10.0.0.3:
    hearth_workers: # any further hosts
      hosts:
