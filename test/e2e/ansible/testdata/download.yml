---
# Downloads the role's default Spark and uv to the directory "dest", under their own names.
- hosts: localhost
  connection: local
  vars:
    ansible_python_interpreter: "{{ ansible_playbook_python }}"
  vars_files:
    - ../../../../deploy/ansible/roles/hearth/defaults/main.yml
    - ../../../../deploy/ansible/roles/hearth/vars/main.yml
  tasks:
    - ansible.builtin.file: {path: "{{ dest }}", state: directory}
    - ansible.builtin.get_url:
        url: "{{ item.src }}"
        checksum: "{{ item.checksum }}"
        dest: "{{ dest }}/{{ item.src | basename }}"
        mode: "0644"
      loop:
        - "{{ _hearth_spark[hearth_spark_versions[0]] }}"
        - "{{ hearth_uv_wheels[ansible_facts.architecture] }}"
