---
# Installs, extends, renews and upgrades a Hearth cluster. See docs/operators/ansible.md.
# Pipelining keeps the hosts' keys out of Ansible's temporary files.

- name: Prepare the cluster's directory and the hosts
  hosts: hearth_masters:hearth_workers
  gather_facts: false # a bare host has no Python yet
  become: true
  vars: &connection
    ansible_pipelining: true
  tasks:
    - name: Prepare
      ansible.builtin.import_role:
        name: hearth
        tasks_from: prepare

# These go first, because the other masters may need them for a quorum. They go concurrently, because masters
# whose certificates have expired need each other. So this play restarts no master.
- name: Start or repair the masters that are not ready
  hosts: hearth_masters
  gather_facts: false
  become: true
  vars: *connection
  pre_tasks:
    - name: Leave a ready master for the next play
      ansible.builtin.meta: end_host
      when: _hearth_readyz.status | default(0) == 200
  roles: [hearth]

# A failure ends the playbook, so a bad release or setting reaches only one master.
- name: Update the running masters, one at a time
  hosts: hearth_masters
  serial: 1
  gather_facts: false
  become: true
  vars:
    ansible_pipelining: true
    _hearth_restart_master: true
  pre_tasks:
    - name: Skip a master that the previous play has started
      ansible.builtin.meta: end_host
      when: not _hearth_master_runs
  roles: [hearth]

- name: Install or update the workers
  hosts: hearth_workers:!hearth_masters
  gather_facts: false
  become: true
  vars: *connection
  roles: [hearth]

- name: Check the result
  hosts: hearth_masters:hearth_workers
  gather_facts: false
  become: true
  vars: *connection
  tasks:
    - name: Verify
      ansible.builtin.import_role:
        name: hearth
        tasks_from: verify
