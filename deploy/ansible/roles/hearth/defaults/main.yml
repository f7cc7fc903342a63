---
# --- The cluster. Set these for all hosts. ---

# The directory of "hearth cluster init" on your machine. Its name becomes the cluster's.
hearth_dir: ~/prod

# The hearth command on your machine.
hearth_command: hearth

# A directory on your machine with the deb or rpm packages of one Hearth release, and their SHA256SUMS.
hearth_packages: "{{ role_path }}/../../../../dist"

# Set this to roll back to an older package.
hearth_allow_downgrade: false

# The flags --dns-name, --python-index and --dedicated of "hearth cluster init". An empty value leaves the
# setting of an existing cluster as it is.
hearth_dns_name: ""
hearth_python_index: ""
hearth_dedicated: false

# Certificates are valid for 365 days. A run renews all of them once the oldest has this age.
hearth_renew_after_days: 180

# Downloads are kept here, on your machine.
hearth_cache: ~/.cache/hearth/ansible

# Further archives of Spark by version, or replacements for those in vars/main.yml. An archive is a PySpark
# package from PyPI or a binary release from Apache. Its src is a URL, or a path on your machine.
#   hearth_spark_archives:
#     4.1.4: {src: ~/Downloads/spark-4.1.4-bin-hadoop3.tgz, checksum: "sha512:..."}
hearth_spark_archives: {}

# The release of uv, and its wheel for each architecture.
hearth_uv_version: 0.13.15
hearth_uv_wheels:
  x86_64:
    src: "{{ _hearth_pypi }}/3c/02/3b4eb5ec9e7fa1dc7d195a09e46dbc828ba671f728d7fe257ae6ec77c7b5/\
      uv-0.13.15-py3-none-manylinux2014_x86_64.manylinux_2_17_x86_64.whl"
    checksum: sha256:58264a947daa2a6da71cd7d63542c0cb3369e70aec905fa13d936d7c67c93b28
  aarch64:
    src: "{{ _hearth_pypi }}/eb/ef/2ebbe782b2304724c8b3db79e7913fec08700491b8b5367c8eb36055b763/\
      uv-0.13.15-py3-none-manylinux2014_aarch64.manylinux_2_17_aarch64.musllinux_1_1_aarch64.whl"
    checksum: sha256:90cdd39dec3db716a6cfcc3b90747c380c47ec5b5996f3c68df472f58ec34e77

# The jar of Comet that this version of Hearth uses. Only its src may be changed, because the workers verify it too.
hearth_comet_jar:
  name: comet-spark-spark4.1_2.13-1.3.0.jar
  src: "https://repo.maven.apache.org/maven2/org/apache/datafusion/comet-spark-spark4.1_2.13/1.3.0/\
    comet-spark-spark4.1_2.13-1.3.0.jar"
  checksum: sha256:31b7dc8e3ecb941109ab2d2bbe7748cd8a86beca1c8d99688fbac4320c659e01

# --- A host. Set these for all hosts, for a group or for one host. ---

# The hosts reach each other at their SSH addresses. To use another address, set hearth_address for the host.

# The address to listen on, such as 0.0.0.0 behind NAT. By default, it is the host's address.
hearth_bind: ""

# The Spark releases that the worker offers, each in /opt/spark-VERSION. The first is the default.
hearth_spark_versions: [4.1.4]

# Whether to put Comet's jar beside Spark 4.1, for --accelerator on a host that cannot reach Maven Central.
hearth_comet: false

# Settings in HCL, which replace or extend the generated master.hcl and worker.hcl.
hearth_master_config: ""
hearth_worker_config: ""

# The content of further files in /etc/hearth, by name. Only the master can read them. A file stays
# on the hosts if you delete its entry.
hearth_master_files: {}

# The distribution's packages of Java and Python, and the Python with which Spark runs.
hearth_java_package: "{{ _hearth_distribution.java }}"
hearth_python: "{{ _hearth_distribution.python }}"

# The distribution's own Python has the modules for apt and dnf.
ansible_python_interpreter: /usr/bin/python3
