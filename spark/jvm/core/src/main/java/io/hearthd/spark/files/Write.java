package io.hearthd.spark.files;

/** A change that Spark is about to make to a dataset on a local path. It is immutable. */
final class Write {
  enum Kind {
    /** Fails if the dataset exists. */
    CREATE,
    OVERWRITE,
    /** Replaces some partitions or rows, and keeps the others. */
    PARTIAL_OVERWRITE,
    APPEND,
    /** Does nothing if the dataset exists. */
    IGNORE,
    /** The output of a stream. */
    STREAM,
    /** The checkpoint of a stream whose output is known to outlast the job. */
    CHECKPOINT_OF_LASTING,
    /** The checkpoint of a stream that passes its rows to a function, such as foreachBatch. */
    CHECKPOINT_OF_FUNCTION,
    /** A checkpoint that no later run needs, because it has no name or the output is temporary. */
    CHECKPOINT,
    /** Adds files in a mode that only a plan would tell. RDDs and ML models have no plan. */
    FILES,
    /** Deletes a directory with all that it holds. */
    DELETE
  }

  final Kind kind;

  /** The absolute path, without a scheme. */
  final String path;

  /** Whether the path lies in the warehouse of a catalog. */
  final boolean isTable;

  /** The path as the program has typed it, or null if that is unknown. */
  final String typed;

  Write(Kind kind, String path, boolean isTable, String typed) {
    this.kind = kind;
    this.path = path;
    this.isTable = isTable;
    this.typed = typed;
  }
}
