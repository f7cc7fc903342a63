package io.hearthd.spark.stages;

import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Map;

/** Keeps the longest stages in a file, as a JSON array. The worker serves it as api.LogStages. */
final class Summary {
  /** No more than ten consecutive stages can each take a tenth of a run. */
  static final int MAX_STAGES = 16;

  private final File file;
  private final List<Map<String, Object>> stages = new ArrayList<>();

  Summary(File file) {
    this.file = file;
  }

  /** Replaces the file atomically if the stage is among the longest, so it survives a kill. */
  synchronized void add(Map<String, Object> stage) throws IOException {
    stages.add(stage);
    stages.sort(Comparator.comparingLong(kept -> -(Long) kept.get("busy_ms")));
    if (stages.size() > MAX_STAGES && stages.remove(MAX_STAGES) == stage) {
      return;
    }
    File next = new File(file.getPath() + ".new");
    Files.write(next.toPath(), new ObjectMapper().writeValueAsBytes(stages));
    next.renameTo(file);
  }
}
