package io.hearthd.spark.files;

import java.io.File;
import java.util.LinkedHashSet;
import java.util.Set;

/** A set of directories, each with everything below it. It is safe for concurrent use. */
final class Trees {
  private final Set<String> roots = new LinkedHashSet<>();
  private final int capacity;

  /** Beyond the capacity, the set forgets the directory that was added first. */
  Trees(int capacity) {
    this.capacity = capacity;
  }

  synchronized void add(String root) {
    roots.add(root);
    if (roots.size() > capacity) {
      roots.remove(roots.iterator().next());
    }
  }

  synchronized void remove(String root) {
    roots.remove(root);
  }

  /** Returns the innermost directory of the set that is or contains a path, or null. */
  synchronized String rootOf(String path) {
    String candidate = roots.isEmpty() ? null : path;
    while (candidate != null && !roots.contains(candidate)) {
      candidate = new File(candidate).getParent();
    }
    return candidate;
  }

  boolean contains(String path) {
    return rootOf(path) != null;
  }

  synchronized String[] toArray() {
    return roots.toArray(new String[0]);
  }
}
