---
# Each file is downloaded and verified once, on the operator's machine, because the hosts may have no internet.

- name: Choose the host's package
  vars:
    sums: "{{ _hearth_packages }}/SHA256SUMS"
    pattern: "(?m)^([0-9a-f]{64}) [ *](hearth\\S*{{ _hearth_distribution.package }})$"
  ansible.builtin.set_fact:
    _hearth_candidates: "{{ lookup('file', sums) | regex_findall(pattern) if sums is file else [] }}"

- name: Check that there is one package
  ansible.builtin.fail:
    msg: >-
      {{ _hearth_packages }}/SHA256SUMS must list one package for {{ ansible_facts.distribution }} on
      {{ ansible_facts.architecture }}. Run make -C deploy package, or set hearth_packages to a release's files.
  when: _hearth_candidates | length != 1

- name: List the files that the host needs
  ansible.builtin.set_fact:
    _hearth_package: {name: "{{ _hearth_candidates[0][1] }}", sha256: "{{ _hearth_candidates[0][0] }}"}
    _hearth_archives: >-
      {%- set needed = [] -%}
      {%- for version in _hearth_spark_versions if '/opt/spark-' ~ version not in _hearth_software.stdout_lines -%}
      {%-   set _ = needed.append(dict(_hearth_spark[version], name='spark-' ~ version ~ '.tar.gz')) -%}
      {%- endfor -%}
      {%- if _hearth_is_worker and hearth_uv_version not in _hearth_software.stdout.split() -%}
      {%-   set name = 'uv-' ~ hearth_uv_version ~ '-' ~ ansible_facts.architecture ~ '.whl' -%}
      {%-   set _ = needed.append(dict(hearth_uv_wheels[ansible_facts.architecture], name=name)) -%}
      {%- endif -%}
      {{ needed }}

- name: List the files to download
  ansible.builtin.set_fact:
    _hearth_downloads: "{{ _hearth_archives + ([hearth_comet_jar] if _hearth_comet_versions else []) }}"

- name: Verify and download on this machine
  run_once: true
  delegate_to: localhost
  become: false
  vars:
    ansible_become: false # an inventory's variable would override the keyword
    archives: "{{ ansible_play_hosts | map('extract', hostvars, '_hearth_downloads') | flatten | unique }}"
  block:
    - name: Compute the packages' checksums
      ansible.builtin.stat:
        path: "{{ _hearth_packages }}/{{ item.name }}"
        checksum_algorithm: sha256
        get_mime: false
        get_attributes: false
      loop: "{{ ansible_play_hosts | map('extract', hostvars, '_hearth_package') | unique }}"
      loop_control:
        label: "{{ item.name }}"
      register: _hearth_checksums

    - name: Verify the packages
      ansible.builtin.fail:
        msg: "{{ _hearth_packages }}/{{ item.name }} is missing, or does not match SHA256SUMS. Build or download it again."
      loop: "{{ _hearth_checksums.results | map(attribute='item') }}"
      loop_control:
        index_var: index
      when: _hearth_checksums.results[index].stat.checksum | default('') != item.sha256

    - name: Create the cache
      ansible.builtin.file:
        path: "{{ _hearth_cache }}"
        state: directory
        mode: "0700"
      when: archives | length > 0

    - name: Download and verify Spark, uv and Comet
      ansible.builtin.get_url:
        url: "{{ item.src if '://' in item.src else 'file://' ~ item.src | expanduser | realpath | urlencode }}"
        dest: "{{ _hearth_cache }}/{{ item.name }}"
        checksum: "{{ item.checksum | default(undef(item.name ~ ' needs a checksum, such as sha256:...'), true) }}"
        mode: "0644"
        timeout: 60
      loop: "{{ archives }}"
      loop_control:
        label: "{{ item.name }}"
      when: not ansible_check_mode
