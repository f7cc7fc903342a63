---
_hearth_pypi: https://files.pythonhosted.org/packages

# Apache's archive throttles heavy users, and PyPI's packages have the same jars.
_hearth_known_spark:
  3.5.10:
    src: "{{ _hearth_pypi }}/ee/b3/fa1d39278276c100ce77856abd1b55f9f2d5f6d763bf712acb4d5db9236a/pyspark-3.5.10.tar.gz"
    checksum: sha256:a1c89c22bd4ed5954441aa4bfc83227ba6a483a4b216785ee90d02e2a2b57017
  4.0.5:
    src: "{{ _hearth_pypi }}/3e/ee/2377eee07ee94739e953231558040a5ee671092780a3eed0a9e175f059e7/pyspark-4.0.5.tar.gz"
    checksum: sha256:a0d44b0e7faf0458ad83b7aa664e7ed8b96beed8a55d66ce3b0dfac2309dfca6
  4.1.4:
    src: "{{ _hearth_pypi }}/98/d6/46ba9775802e578eb853bca200bf079327a2e8bb801684913041400ee287/pyspark-4.1.4.tar.gz"
    checksum: sha256:bcbd5e18690cf79d438e97210ad06fb8d451a251bb77becc2b0418868d2acd73
  4.2.1:
    src: "{{ _hearth_pypi }}/ee/ed/3ef0c795c50d29d6f9778da51f3bbc6695b96237f0234e96077b99c5e980/pyspark-4.2.1.tar.gz"
    checksum: sha256:d79b7c8ee41e66a9202fe6f600ca90b931ca571ae9dbdf31c58d2672e5102da0
  4.3.0:
    src: "{{ _hearth_pypi }}/46/b2/4e28aaffe28db4745ac5df3ee9115719c1b5da5cce4106bee99c82d1eb2c/pyspark-4.3.0.tar.gz"
    checksum: sha256:e8c517948eff7088a7aa07449aa8eafa4a15a8d50319de2525a6fd26622476c6
_hearth_spark: "{{ _hearth_known_spark | combine(hearth_spark_archives) }}"

# Debian 13 and RHEL 10 have no Java 17. The python3 of RHEL 9 is too old for Spark 4.1.
_hearth_major: "{{ ansible_facts.distribution_major_version | int }}"
_hearth_distributions:
  Debian:
    java: openjdk-{{ 21 if ansible_facts.distribution == 'Debian' and _hearth_major | int >= 13 else 17 }}-jre-headless
    python: python3
    tools: [procps]
    package: "_{{ _hearth_debian_arch[ansible_facts.architecture] }}[.]deb"
  RedHat:
    java: java-{{ 21 if _hearth_major | int >= 10 else 17 }}-openjdk-headless
    python: "{{ 'python3' if _hearth_major | int >= 10 else 'python3.12' }}"
    tools: [procps-ng, tar, gzip]
    package: "[.]{{ ansible_facts.architecture }}[.]rpm"
_hearth_debian_arch: {x86_64: amd64, aarch64: arm64}
_hearth_distribution: "{{ _hearth_distributions[ansible_facts.os_family] }}"

# Paths on the operator's machine.
_hearth_dir: "{{ hearth_dir | expanduser | realpath }}"
_hearth_packages: "{{ hearth_packages | expanduser | realpath }}"
_hearth_cache: "{{ hearth_cache | expanduser | realpath }}"
_hearth_bundle: "{{ _hearth_dir }}/{{ _hearth_addresses[inventory_hostname] | replace(':', '-') | trim('-') }}.bundle"

# The content of cluster.json. It is read at each use, so it follows "hearth cluster add".
_hearth_cluster: "{{ lookup('file', _hearth_dir ~ '/cluster.json') | from_json }}"
_hearth_cluster_hosts: "{{ _hearth_cluster.masters + _hearth_cluster.workers | default([], true) }}"
_hearth_has_cluster: "{{ (_hearth_dir ~ '/cluster.json') is file }}"

# The inventory, including the hosts that are unreachable or outside --limit.
_hearth_masters: "{{ groups.hearth_masters | default([]) }}"
_hearth_hosts: "{{ _hearth_masters + groups.hearth_workers | default([]) | reject('in', _hearth_masters) | list }}"

_hearth_is_master: "{{ inventory_hostname in _hearth_masters }}"
_hearth_is_worker: "{{ not (_hearth_is_master and hearth_dedicated | bool) }}"
_hearth_spark_versions: "{{ hearth_spark_versions | map('string') | list if _hearth_is_worker else [] }}"
_hearth_comet_versions: "{{ _hearth_spark_versions | select('match', '4[.]1[.]') | list if hearth_comet | bool else [] }}"
