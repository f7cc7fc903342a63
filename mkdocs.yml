# The documentation site, which Zensical builds: see make docs and make site.
# Do not run zensical with --clean, because that deletes all of .cache, including the tools and Spark.
site_name: Hearth
site_description: Share Apache Spark on your own machines
site_url: https://hearthd.github.io/hearth/
site_dir: dist/site
repo_url: https://github.com/hearthd/hearth
edit_uri: edit/main/docs/
# The site is for users and operators. Contributors read docs/internals in the repository.
exclude_docs: /internals/

theme:
  logo: images/logo.svg
  favicon: images/logo.svg
  font: false
  features:
    - content.action.edit
    - content.code.copy
    - navigation.footer
    - navigation.sections
    - navigation.tabs
    - search.highlight
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      toggle: {icon: lucide/sun, name: Switch to dark mode}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      toggle: {icon: lucide/moon, name: Switch to light mode}

plugins: [meta, search]

# Only syntax that GitHub renders too, with GitHub's anchors.
markdown_extensions:
  - sane_lists
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}
  - pymdownx.highlight
  - pymdownx.superfences:
      custom_fences:
        - name: mermaid
          class: mermaid
          format: !!python/name:pymdownx.superfences.fence_code_format

nav:
  - Getting started:
      - Welcome: README.md
      - Tutorial: getting-started/tutorial.md
      - A cluster on your machine: getting-started/local-cluster.md
      - Log in to a cluster: getting-started/log-in.md
      - Move from Standalone or YARN: getting-started/migrate.md
  - User guides:
      - Run Spark:
          - Submit a job: users/spark-jobs.md
          - Scala and Java: users/scala-java.md
          - Notebooks: users/notebooks.md
          - SQL files: users/sql.md
          - Projects: users/projects.md
          - "Where a job runs, and what it keeps": users/directories.md
          - Python libraries: users/python-libraries.md
          - S3, HDFS, Hive and Delta Lake: users/storage.md
          - Kerberos: users/kerberos.md
          - Passwords and secrets: users/secrets.md
          - Executors and memory: users/executors.md
      - Run in production:
          - Schedules: users/recurring-jobs.md
          - Pipelines: users/pipelines.md
          - Streaming and Kafka: users/streaming.md
          - Notifications: users/notifications.md
      - Manage and debug:
          - List, stop and rerun jobs: users/manage-jobs.md
          - Logs and the Spark UI: users/logs.md
          - Troubleshooting: users/troubleshooting.md
      - Tools:
          - Spark Connect clients: users/integrations/spark-connect.md
          - SQL prompt and BI tools: users/integrations/jdbc.md
          - Airflow: users/integrations/airflow.md
          - Comet: users/integrations/comet.md
      - Programs without Spark:
          - Commands and services: users/batch-jobs.md
  - Operator guides:
      - Install:
          - Plan hosts and network: operators/sizing.md
          - Install with Ansible: operators/ansible.md
          - Install by hand: operators/install.md
      - Configure:
          - Users and Unix accounts: operators/users.md
          - Single sign-on: operators/single-sign-on.md
          - Queues and limits: operators/sharing.md
          - Spark: operators/spark.md
          - Shared Iceberg tables: operators/iceberg.md
          - Python: operators/python.md
          - Log archive: operators/log-archive.md
      - Maintain:
          - Monitoring: operators/monitoring.md
          - Diagnose and repair: operators/diagnose.md
          - Add, drain and remove hosts: operators/hosts.md
          - Back up and recover: operators/backup.md
          - Certificates and keys: operators/certificates.md
          - Upgrade: operators/upgrade.md
          - Upgrade steps: operators/upgrade-steps.md
  - Concepts:
      - How Hearth works: concepts/overview.md
      - Reliability: concepts/reliability.md
      - Security: concepts/security.md
      - Performance: concepts/performance.md
  - Reference:
      - Interfaces:
          - Commands: reference/cli.md
          - Python: reference/python.md
          - Configuration: reference/configuration.md
          - Metrics: reference/metrics.md
          - HTTP, Go and gRPC: reference/api.md
      - Rules:
          - Spark: reference/spark.md
          - Changes to Spark: reference/spark-changes.md
          - Jobs: reference/jobs.md
          - Scheduling: reference/scheduling.md
          - Values and limits: reference/values.md
          - Compatibility: reference/compatibility.md
