# The documentation site, which Zensical builds: see make docs and make site.
# Do not run zensical with --clean, because that deletes all of .cache, including the tools and Spark.
site_name: Hearth
site_description: Share Apache Spark on your own machines
site_url: https://hearthd.github.io/hearth/
site_dir: dist/site
repo_url: https://github.com/hearthd/hearth
edit_uri: edit/main/docs/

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
      - Run on your own machine: getting-started/local-cluster.md
      - Log in to a cluster: getting-started/log-in.md
      - Move from Standalone: getting-started/from-standalone.md
      - Move from YARN: getting-started/from-yarn.md
  - User guides:
      - Run Spark:
          - Submit a job: users/spark-jobs.md
          - Scala and Java: users/scala-java.md
          - Notebooks: users/notebooks.md
          - SQL files: users/sql.md
          - The Python package: users/python-package.md
          - Projects: users/projects.md
          - Python libraries: users/python-libraries.md
          - Passwords and secrets: users/secrets.md
          - Executors and memory: users/executors.md
          - List, stop and rerun jobs: users/manage-jobs.md
      - Run in production:
          - Schedules: users/recurring-jobs.md
          - Streaming: users/streaming.md
          - Notifications: users/notifications.md
      - Debug:
          - Troubleshooting: users/troubleshooting.md
          - Why a job failed: users/failures.md
          - Logs: users/logs.md
          - The Spark UI: users/spark-history.md
          - CPU and memory use: users/resource-use.md
      - Tables and data:
          - Files on S3: users/integrations/s3.md
          - Delta Lake: users/integrations/delta-lake.md
          - Hive and HDFS: users/integrations/hive.md
          - Kafka: users/integrations/kafka.md
      - Tools:
          - Jupyter: users/integrations/jupyter.md
          - pytest: users/integrations/pytest.md
          - Declarative Pipelines: users/integrations/pipelines.md
          - Keepalive for sc:// clients: users/integrations/keepalive.md
          - Airflow: users/integrations/airflow.md
          - dbt: users/integrations/dbt.md
          - JDBC clients: users/integrations/jdbc.md
          - Comet: users/integrations/comet.md
      - Programs without Spark:
          - Batch tutorial: users/batch-tutorial.md
          - Commands and services: users/batch-jobs.md
          - Dask: users/integrations/dask.md
          - Snakemake: users/integrations/snakemake.md
  - Operator guides:
      - Set up:
          - Install with Ansible: operators/ansible.md
          - Install by hand: operators/install.md
          - Sizing: operators/sizing.md
          - Users and roles: operators/users.md
          - Single sign-on: operators/single-sign-on.md
          - Sign-on providers: operators/sign-on-providers.md
          - Queues and limits: operators/sharing.md
          - Spark: operators/spark.md
          - Shared Iceberg tables: operators/iceberg.md
          - Python: operators/python.md
          - Log archive: operators/log-archive.md
          - Network: operators/network.md
          - Your own History Server: operators/history-server.md
      - Maintain:
          - Monitoring: operators/monitoring.md
          - Add, drain and remove hosts: operators/hosts.md
          - Back up and restore: operators/backup.md
          - Upgrade Hearth: operators/upgrade.md
          - Upgrade Spark: operators/upgrade-spark.md
          - Uninstall: operators/uninstall.md
      - Secure:
          - Certificates: operators/certificates.md
          - Unix accounts: operators/accounts.md
          - The key for secrets: operators/secrets-key.md
          - Secure a running cluster: operators/enable-security.md
          - TLS by hand: operators/tls-walkthrough.md
      - Repair:
          - Diagnose: operators/diagnose.md
          - A full disk: operators/full-disk.md
          - A lost quorum: operators/lost-quorum.md
  - Concepts:
      - How Hearth works: concepts/overview.md
      - Fair sharing: concepts/fair-scheduling.md
      - Reliability: concepts/reliability.md
      - Security: concepts/security.md
      - Performance: concepts/performance.md
  - Reference:
      - Interfaces:
          - Commands: reference/cli.md
          - Python: reference/python.md
          - Configuration: reference/configuration.md
          - Metrics: reference/metrics.md
          - HTTP API: reference/http-api.md
          - Go client: reference/go-client.md
          - gRPC: reference/grpc.md
      - Rules:
          - Spark: reference/spark.md
          - Changes to Spark: reference/spark-changes.md
          - Jobs: reference/jobs.md
          - Scheduling: reference/scheduling.md
          - Notifications: reference/notifications.md
          - Security: reference/security.md
          - Values and limits: reference/values.md
          - Compatibility: reference/compatibility.md
      - Glossary: reference/glossary.md
  - Internals:
      - Architecture: internals/architecture.md
      - Decision records: internals/adr/README.md
      - Promises and their tests: internals/promises.md
      - Sizes of stores: internals/store-sizes.md
      - Formats:
          - internals/formats/event-log.md
          - internals/formats/log.md
          - internals/formats/master-directory.md
          - internals/formats/protocols.md
          - internals/formats/snapshot.md
          - internals/formats/worker-directory.md
      - Checklists:
          - internals/checklists/new-command.md
          - internals/checklists/new-config-key.md
          - internals/checklists/new-rpc.md
          - internals/checklists/new-spec-field.md
          - internals/checklists/new-subcommand.md
          - internals/checklists/release.md
