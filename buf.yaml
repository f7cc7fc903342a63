version: v2
modules:
  - path: proto
lint:
  use:
    - STANDARD
  except:
    # Packages are hearth.cluster.v1 and hearth.replog.v1, the directories
    # proto/cluster/v1 and proto/replog/v1: the module root stands for "hearth".
    - PACKAGE_DIRECTORY_MATCH
    # The rules below want one request and one response message per method.
    # Streams carry one envelope message in each direction and several calls
    # share a response.
    - RPC_REQUEST_RESPONSE_UNIQUE
    - RPC_REQUEST_STANDARD_NAME
    - RPC_RESPONSE_STANDARD_NAME
    # Services have no suffix (Cluster, Worker), like gRPC's own Health.
    - SERVICE_SUFFIX
  ignore_only:
    # Spark has named this package.
    PACKAGE_VERSION_SUFFIX:
      - proto/spark
breaking:
  # The strictest level. The API in proto/cluster may break, but only on purpose
  # (make -C deploy proto-image BREAK=1). tools/check-stored.sh makes no such exception for proto/replog.
  use:
    - FILE
