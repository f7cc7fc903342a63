---
- name: Find the hosts' addresses
  ansible.builtin.set_fact:
    _hearth_addresses: >-
      {%- set found = {} -%}
      {%- for host in _hearth_hosts -%}
      {%-   set address = hostvars[host].hearth_address | default(hostvars[host].ansible_host) | default(host) -%}
      {%-   set _ = found.update({host: address | lower}) -%}
      {%- endfor -%}
      {{ found }}
  run_once: true

- name: Check the inventory
  ansible.builtin.assert:
    that:
      - _hearth_masters | length > 0
      - _hearth_addresses.values() | unique | length == _hearth_hosts | length
    fail_msg: The group hearth_masters must have a host, and no two hosts may have the same address.
    quiet: true
  run_once: true

# An installation by hand has no ID, so it counts as the cluster "unknown".
- name: Read the host's state
  ansible.builtin.raw: >-
    if [ -e /etc/hearth/installed.json ]; then
    echo cluster=$(grep -o '"id":"[A-Z0-9]*"' /etc/hearth/installed.json | cut -c 7- | tr -dc A-Z0-9);
    elif [ -e /etc/hearth/master.hcl ] || [ -e /etc/hearth/worker.hcl ]; then echo cluster=unknown; fi;
    echo "master=$(systemctl is-active hearth-master)";
    echo /etc/hearth/*.override.hcl;
    command -v python3 >/dev/null || echo python=missing
  register: _hearth_state
  changed_when: false
  check_mode: false

- name: Note the host's state
  ansible.builtin.set_fact:
    _hearth_member_of: "{{ _hearth_state.stdout | regex_findall('cluster=(\\w+)') | join }}"
    _hearth_master_runs: "{{ 'master=active' in _hearth_state.stdout }}"

# Only the masters can tell that the cluster exists, so none of them may be left out.
- name: Refuse to create a second CA
  vars:
    installed: "{{ ansible_play_hosts | map('extract', hostvars) | selectattr('_hearth_member_of', 'ne', '')
      | map(attribute='inventory_hostname') | list }}"
    unseen: "{{ _hearth_masters | reject('in', ansible_play_hosts) | list }}"
  ansible.builtin.fail:
    msg: >-
      {{ _hearth_dir }} has no cluster.json.
      {% if installed %}Hearth is already installed on {{ installed | join(', ') }}, so this is not a new cluster.
      Set hearth_dir to the directory of that cluster, or restore the directory from your backup.
      {% else %}To create a cluster, this run must reach all masters, but it lacks {{ unseen | join(', ') }}.
      {% endif %}
  when: not _hearth_has_cluster and (installed + unseen) | length > 0
  run_once: true

- name: Refuse a host of another cluster
  ansible.builtin.fail:
    msg: >-
      {{ inventory_hostname }} has an installation of Hearth that did not come from {{ _hearth_dir }}.
      Correct hearth_dir or the inventory, or uninstall Hearth from this host.
  when: _hearth_member_of != '' and _hearth_member_of != _hearth_cluster.id

# Adding the host would give it new certificates in place of the revoked ones.
- name: Refuse a host that was removed
  ansible.builtin.fail:
    msg: >-
      {{ inventory_hostname }} runs Hearth, but {{ _hearth_dir }} does not list
      {{ _hearth_addresses[inventory_hostname] }}. If you have removed this host, delete it from the inventory.
      To add it again, or to change its address, first uninstall Hearth from it.
  when: _hearth_member_of != '' and _hearth_addresses[inventory_hostname] not in _hearth_cluster_hosts

- name: Install Python for Ansible
  ansible.builtin.raw: >-
    if command -v apt-get >/dev/null; then
    apt-get update -qq && DEBIAN_FRONTEND=noninteractive
    apt-get install -qq -o DPkg::Lock::Timeout=300 python3 python3-apt </dev/null;
    else dnf install -qy python3; fi
  when: "'python=missing' in _hearth_state.stdout"
  changed_when: true

- name: Stop the check of a host without Python
  ansible.builtin.fail:
    msg: "{{ inventory_hostname }} has no Python, which --check needs. A run without --check installs it."
  when: ansible_check_mode and 'python=missing' in _hearth_state.stdout

- name: Gather facts
  ansible.builtin.setup:
    gather_subset: ["!all", "!min", distribution, platform, pkg_mgr, service_mgr]

- name: Check the platform
  ansible.builtin.assert:
    that:
      - ansible_facts.os_family in ['Debian', 'RedHat']
      - ansible_facts.architecture in _hearth_debian_arch
      - ansible_facts.service_mgr == 'systemd'
    fail_msg: >-
      The role needs systemd on a system like Debian or RHEL, for x86_64 or aarch64.
      Install this host by hand, as in docs/operators/install.md.
    quiet: true

- name: Check the Spark releases
  vars:
    unknown: "{{ _hearth_spark_versions | reject('in', _hearth_spark) | list }}"
  ansible.builtin.fail:
    msg: >-
      hearth_spark_versions has {{ unknown | join(', ') }}, for which no archive is known.
      Choose from {{ _hearth_spark | join(', ') }}, or add its src and checksum to hearth_spark_archives.
  when: unknown | length > 0

- name: Check the names of the master's files
  vars:
    reserved: "/|[.]hcl$|-tls$|^(installed[.]json|secrets[.]key|spark-secret)$"
    invalid: "{{ hearth_master_files | select('search', reserved) | list }}"
  ansible.builtin.fail:
    msg: >-
      hearth_master_files has {{ invalid | join(', ') }}, but a name must not have a slash, or replace one of
      Hearth's own files. Choose another name, and put settings in hearth_master_config.
  when: invalid | length > 0

- name: Find the software that the host has
  ansible.builtin.shell: |
    for dir in /opt/spark-*/jars; do dirname "$dir"; done
    ls /opt/spark-*/comet/*.jar
    /usr/local/bin/uv --version
    for name in {{ ([hearth_java_package, hearth_python] + _hearth_distribution.tools) | map('quote') | join(' ') }}; do
    {% if ansible_facts.os_family == 'Debian' %}
      [ "$(dpkg-query -W -f '${db:Status-Status}' "$name")" = installed ] || echo "missing $name"
    {% else %}
      rpm --quiet -q --whatprovides "$name" || echo "missing $name"
    {% endif %}
    done
  register: _hearth_software
  changed_when: false
  check_mode: false
