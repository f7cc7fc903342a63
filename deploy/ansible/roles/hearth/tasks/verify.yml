---
# "hearth cluster install" does not wait for masters that have yet to be installed.
- name: Wait until the host has joined
  ansible.builtin.command: /usr/bin/hearth cluster install
  register: _hearth_join
  until: "'has joined' in _hearth_join.stdout or _hearth_join.rc != 0"
  retries: 5
  delay: 3
  changed_when: false
  when: not ansible_check_mode and 'has joined' not in _hearth_install.stdout

- name: Name the hosts that are not up to date
  vars:
    failed: "{{ ansible_play_hosts_all | reject('in', ansible_play_hosts) | list }}"
    unlisted: "{{ _hearth_cluster_hosts | reject('in', _hearth_addresses.values()) | list if _hearth_has_cluster else [] }}"
  ansible.builtin.assert:
    that: (failed + unlisted) | length == 0
    fail_msg: >-
      {% if failed %}These hosts were unreachable or have failed: {{ failed | join(', ') }}.
      Repair them, and run this playbook again.{% endif %}
      {% if unlisted %}These hosts are in the cluster, but not in the inventory: {{ unlisted | join(', ') }}.
      List them again, or retire each with: hearth cluster remove {{ _hearth_dir }} HOST{% endif %}
    success_msg: "To log in, run: hearth cluster login {{ _hearth_dir }}"
  run_once: true
