---
# Changes nothing that a running daemon uses, so all hosts run these tasks concurrently.

- name: Inspect the hosts
  ansible.builtin.import_tasks: inspect.yml

- name: Verify the packages and download the archives
  ansible.builtin.import_tasks: download.yml

- name: Update the cluster's directory
  run_once: true
  delegate_to: localhost
  become: false
  vars:
    ansible_become: false # an inventory's variable would override the keyword
  block:
    - name: Run hearth cluster
      ansible.builtin.import_tasks: directory.yml

- name: Install Java, Python, uv and Spark
  ansible.builtin.import_tasks: software.yml
  when: _hearth_is_worker

# This only orders the masters. "hearth cluster install" checks the quorum itself.
- name: Ask the master whether it is ready
  vars:
    address: "{{ _hearth_addresses[inventory_hostname] }}"
  ansible.builtin.uri:
    url: https://{{ '[' ~ address ~ ']' if ':' in address else address }}:8080/readyz
    validate_certs: false
    use_proxy: false
    timeout: 5
  register: _hearth_readyz
  failed_when: false
  check_mode: false
  when: _hearth_master_runs
