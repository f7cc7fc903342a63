---
# Makes the cluster's directory follow the inventory. These tasks run once, on the operator's machine.

- name: Create the cluster
  vars:
    addresses: "{{ _hearth_hosts | select('in', ansible_play_hosts) | map('extract', _hearth_addresses) | list }}"
    argv: "{{ [hearth_command | expanduser, 'cluster', 'init', _hearth_dir] + addresses + flags }}"
    flags:
      - --master-count={{ _hearth_masters | length }}
      - --dedicated={{ hearth_dedicated | bool | lower }}
      - --dns-name={{ hearth_dns_name }}
      - --python-index={{ hearth_python_index }}
  ansible.builtin.command:
    argv: "{{ argv }}"
    creates: "{{ _hearth_dir }}/cluster.json"

# With --check, the directory may still be missing.
- name: Update the cluster
  when: _hearth_has_cluster
  vars:
    # Only a host that has passed the inspection is added.
    masters: "{{ _hearth_masters | select('in', ansible_play_hosts) | map('extract', _hearth_addresses) | list }}"
    workers: "{{ ansible_play_hosts | reject('in', _hearth_masters) | map('extract', _hearth_addresses) | list }}"
  block:
    - name: Refuse to change a host's daemons in place
      vars:
        demoted: "{{ workers | select('in', _hearth_cluster.masters) | list }}"
        dedicated: "{{ _hearth_cluster.dedicated | default(false) }}"
      ansible.builtin.fail:
        msg: >-
          {% if demoted %}{{ demoted | join(', ') }} runs a master, so it must be in hearth_masters.
          To make it a worker, remove it with hearth cluster remove, uninstall Hearth, and add it again.
          {% else %}hearth_dedicated must be {{ dedicated | lower }}, as it was when the cluster was created.
          {% endif %}
      when: demoted | length > 0 or dedicated != hearth_dedicated | bool

    - name: Plan the changes
      vars:
        new_masters: "{{ masters | reject('in', _hearth_cluster.masters) | list }}"
        new_workers: "{{ workers | reject('in', _hearth_cluster_hosts) | list }}"
        wanted: {dns_name: "{{ hearth_dns_name }}", python_index: "{{ hearth_python_index }}"}
      ansible.builtin.set_fact:
        _hearth_changes: >-
          {%- set commands, flags, due = [], [], [] -%}
          {%- if new_masters %}{% set _ = commands.append(['add', _hearth_dir, '--as-master'] + new_masters) %}{% endif -%}
          {%- if new_workers %}{% set _ = commands.append(['add', _hearth_dir] + new_workers) %}{% endif -%}
          {%- for key, value in wanted.items() if value and value != _hearth_cluster[key] | default('') -%}
          {%-   set _ = flags.append('--' ~ key | replace('_', '-') ~ '=' ~ value) -%}
          {%- endfor -%}
          {%- for host in _hearth_cluster_hosts -%}
          {%-   set path = _hearth_dir ~ '/' ~ host | replace(':', '-') | trim('-') ~ '.bundle' -%}
          {%-   set issued = (lookup('file', path) | from_json).data.issued[:19] if path is file else '2000-01-01T00:00:00' -%}
          {%-   set age = now(utc=true).replace(tzinfo=none) - issued | to_datetime('%Y-%m-%dT%H:%M:%S') -%}
          {%-   if age.days >= hearth_renew_after_days | int %}{% set _ = due.append(host) %}{% endif -%}
          {%- endfor -%}
          {%- if flags or due %}{% set _ = commands.append(['renew', _hearth_dir] + flags) %}{% endif -%}
          {{ commands }}

    - name: Add hosts and renew certificates
      ansible.builtin.command:
        argv: "{{ ['true'] if ansible_check_mode else [hearth_command | expanduser, 'cluster'] + item }}"
      loop: "{{ _hearth_changes }}"
      loop_control:
        label: hearth cluster {{ item | join(' ') }}
      check_mode: false # so that --check reports the commands as changes
      changed_when: true
