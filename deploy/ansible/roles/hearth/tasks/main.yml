---
# Installs Hearth on one host, after prepare.yml. With _hearth_restart_master, these tasks may restart the master, so
# they must then run on one master at a time. Each task compares the host with what it should be, and none relies on
# a handler, so the next run completes an interrupted one.

- name: Copy the package
  ansible.builtin.copy:
    src: "{{ _hearth_packages }}/{{ _hearth_package.name }}"
    dest: /var/cache/hearth/
    mode: "0600"
    directory_mode: "0700"
  diff: false
  register: _hearth_copy

- name: Install the package
  ansible.builtin.script: >-
    install-package.sh {{ ('/var/cache/hearth/' ~ _hearth_package.name) | quote }}
    {{ hearth_allow_downgrade | bool | lower }} {{ ansible_check_mode | lower }}
  register: _hearth_upgrade
  changed_when: "'hearth is current' not in _hearth_upgrade.stdout"
  check_mode: false
  when: not (ansible_check_mode and _hearth_copy is changed)

# With --check, a new host has neither the package nor a bundle.
- name: Configure and start the daemons
  when: not ansible_check_mode or _hearth_member_of != ''
  block:
    - name: Write the master's files
      ansible.builtin.copy:
        content: "{{ hearth_master_files[item] }}"
        dest: /etc/hearth/{{ item }}
        owner: hearth-master
        group: hearth
        mode: "0600"
      loop: "{{ hearth_master_files | list if _hearth_is_master else [] }}"
      diff: false

    - name: Write the settings
      vars:
        # The digest makes the master restart after a change of its files.
        digest: "{{ '# Files: ' ~ hearth_master_files | dictsort | to_json | hash('sha256') if hearth_master_files else '' }}"
        settings:
          master: "{{ [hearth_master_config, digest] | join('\n') | trim if _hearth_is_master else '' }}"
          worker: "{{ hearth_worker_config | trim if _hearth_is_worker else '' }}"
      block:
        - name: Write the override files
          ansible.builtin.copy:
            content: "# Ansible writes this file from hearth_{{ item }}_config.\n{{ settings[item] }}\n"
            dest: /etc/hearth/{{ item }}.override.hcl
            owner: root
            group: root
            mode: "0600"
          loop: [master, worker]
          when: settings[item] != ''
          diff: false # a proxy's URL may have a password

        - name: Delete unused override files
          ansible.builtin.file:
            path: /etc/hearth/{{ item }}.override.hcl
            state: absent
          loop: [master, worker]
          when: settings[item] == '' and item ~ '.override.hcl' in _hearth_state.stdout

    # The bundle has private keys, so it goes through standard input and is not logged.
    - name: Run hearth cluster install
      vars:
        flags:
          - --restart-master={{ _hearth_restart_master | default(false) | lower }}
          - --dry-run={{ ansible_check_mode | lower }}
          - --bind={{ hearth_bind }}
        homes: "{{ _hearth_spark_versions | reject('in', absent) | map('regex_replace', '^', '--spark-home=/opt/spark-') }}"
        absent: "{{ _hearth_archives | map(attribute='name') | map('regex_replace', '^spark-|[.]tar[.]gz$', '')
          if ansible_check_mode else [] }}"
      ansible.builtin.command:
        argv: "{{ ['/usr/bin/hearth', 'cluster', 'install', '-'] + flags + homes }}"
        stdin: "{{ lookup('file', _hearth_bundle, rstrip=false) }}"
        stdin_add_newline: false
      register: _hearth_install
      changed_when: _hearth_install.stdout | default('') is search('(?m)^(write|start|reload) ')
      failed_when: false
      check_mode: false
      no_log: true

    - name: Report a failure of hearth cluster install
      ansible.builtin.fail:
        msg: "{{ (_hearth_install.stdout_lines | default([]) | select('match', 'FAIL|WARN') | list
          + [_hearth_install.stderr | default(_hearth_install.msg, true)]) | join('\n') }}"
      when: _hearth_install.rc | default(1) != 0

    - name: Report warnings
      ansible.builtin.debug:
        msg: "{{ _hearth_install.stdout_lines | select('match', 'WARN') }}"
      when: _hearth_install.stdout is search('(?m)^WARN')
