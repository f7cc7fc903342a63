---
- name: Install Java and Python
  vars:
    missing: "{{ _hearth_software.stdout | regex_findall('(?m)^missing (\\S+)') }}"
  ansible.builtin.package:
    name: "{{ missing }}"
    update_cache: "{{ not ansible_check_mode }}"
  when: missing | length > 0

- name: Install Spark and uv
  when: _hearth_archives | length > 0
  block:
    - name: Report the archives that --check leaves out
      ansible.builtin.debug:
        msg: would unpack {{ _hearth_archives | map(attribute='name') | join(', ') }}
      changed_when: true
      when: ansible_check_mode

    - name: Copy the archives
      ansible.builtin.copy:
        src: "{{ _hearth_cache }}/{{ item }}"
        dest: /var/cache/hearth/
        mode: "0600"
        directory_mode: "0700"
      loop: "{{ _hearth_archives | map(attribute='name') }}"
      diff: false
      when: not ansible_check_mode

    - name: Unpack the archives
      ansible.builtin.script: unpack.sh {{ ('/var/cache/hearth/' ~ item) | quote }}
      loop: "{{ _hearth_archives | map(attribute='name') }}"
      changed_when: true
      when: not ansible_check_mode

- name: Report the jar of Comet that --check leaves out
  vars:
    jar: /opt/spark-{{ item }}/comet/{{ hearth_comet_jar.name }}
  ansible.builtin.debug:
    msg: would copy {{ jar }}
  loop: "{{ _hearth_comet_versions }}"
  changed_when: true
  when: ansible_check_mode and jar not in _hearth_software.stdout_lines

- name: Install Comet
  ansible.builtin.copy:
    src: "{{ _hearth_cache }}/{{ hearth_comet_jar.name }}"
    dest: /opt/spark-{{ item }}/comet/
    mode: "0644"
    directory_mode: "0755"
  loop: "{{ _hearth_comet_versions }}"
  diff: false
  when: not ansible_check_mode

- name: Choose Spark's Python
  ansible.builtin.lineinfile:
    path: /opt/spark-{{ item }}/conf/spark-env.sh
    regexp: ^(export )?PYSPARK_PYTHON=
    line: export PYSPARK_PYTHON={{ hearth_python | quote }}
    create: true
    mode: "0644"
  loop: "{{ _hearth_spark_versions }}"
  when: hearth_python != 'python3'
