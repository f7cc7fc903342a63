package io.hearthd.spark.driver;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * Finds what would let spark-sql succeed with a wrong result. It replaces an undefined variable
 * with nothing, leaves an undefined ${env:NAME} in the text, and ignores the failure of the
 * commands "source" and "!". It drops a line that starts with "--" even from a string, and keeps a
 * comment in the value of SET.
 */
public final class SqlCheck {
  /**
   * Matches a comment (group 1), the end of a statement (group 2), or a text in which neither
   * begins: a quoted text, an escaped quote, or the directories of a glob.
   */
  private static final Pattern TOKEN =
      Pattern.compile(
          "(?s)'(?:[^'\\\\]++|\\\\.)*+'|\"(?:[^\"\\\\]++|\\\\.)*+\"|`[^`]*+`"
              + "|\\\\['\"]|\\w(?:/\\*)+/"
              + "|(--[^\n]*+|/\\*(?!\\+).*?\\*/)|(;)");

  /** Between two tokens, matches the start of a string or comment that has no end. */
  private static final Pattern UNCLOSED = Pattern.compile("['\"]|/\\*(?![+/])");

  /** Spark 4.3 drops an indented line too. */
  private static final Pattern DROPPED_LINE = Pattern.compile("\n[ \t]*--");

  private static final Pattern COMMENT_MARK = Pattern.compile("/\\*|\\*/");

  /** Matches a template with one of Airflow's own variables, which only Airflow fills in. */
  private static final Pattern AIRFLOW_TEMPLATE =
      Pattern.compile(
          "\\{\\{\\s*((prev_|next_|yesterday_|tomorrow_)?[dt]s(_nodash)?|(logical|execution)_date"
              + "|data_interval_(start|end)|(params|macros|var|dag_run)(?=[.\\[]))\\b[^{}\\n]*}}");

  /** Matches ${name} and ${prefix:name}. */
  private static final Pattern REFERENCE = Pattern.compile("\\$\\{(?:(\\w+):)?(\\S+?)}");

  private static final Pattern ASSIGNMENT =
      Pattern.compile("(?is)set\\s+`?(?:hivevar:)?([^=`\\s]+)`?\\s*=(.*)");

  private final Map<String, String> variables = new HashMap<>();
  private final Properties system;
  private final Map<String, String> env;

  /** The options are those of spark-sql. The system properties include Spark's. */
  public SqlCheck(List<String> options, Properties system, Map<String, String> env) {
    this.system = system;
    this.env = env;
    for (String name : system.stringPropertyNames()) {
      if (name.startsWith("spark.")) {
        variables.put(name, system.getProperty(name));
      }
    }
    variables.put("spark.app.id", ""); // Spark sets it later
    for (int i = 1; i < options.size(); i++) {
      String[] pair = options.get(i).split("=", 2);
      if (pair.length == 2 && options.get(i - 1).matches("--?(hivevar|hiveconf|define|d)")) {
        variables.put(pair[0], pair[1]);
      }
    }
  }

  /**
   * Returns what is wrong with a file, to follow its name in a message, or null. Call it for the
   * files in the order in which they run, because a SET statement defines a variable.
   */
  public String problemIn(String text) {
    for (Statement parsed : statements(text)) {
      String statement = parsed.code.toString().trim();
      if (parsed.droppedLine > 0) {
        return "has a string whose line "
            + parsed.droppedLine
            + " starts with --, which spark-sql can drop: write \\n for the line break before it";
      }
      Matcher template = AIRFLOW_TEMPLATE.matcher(statement);
      if (template.find()) {
        return "has Airflow's "
            + template.group()
            + ", which Spark leaves as it is: write ${NAME}, and add --hivevar NAME=VALUE";
      }
      if (statement.matches("(?is)source\\s.*")) {
        return "uses source, whose errors spark-sql ignores: pass that file with -i";
      }
      if (statement.startsWith("!")) {
        return "runs a shell command with !, whose failure spark-sql ignores: use hearth submit";
      }
      String substitutes = variables.getOrDefault("spark.sql.variable.substitute", "true");
      if (Boolean.parseBoolean(substitutes.trim())) {
        String problem = undefinedIn(statement, new HashSet<>());
        if (problem != null) {
          return problem;
        }
      }
      Matcher set = ASSIGNMENT.matcher(statement);
      if (set.matches() && parsed.hasCommentInValue) {
        return "has a comment in the value of SET "
            + set.group(1)
            + ", which Spark keeps there: move the comment after the semicolon";
      }
      if (set.matches()) {
        variables.put(set.group(1), set.group(2));
      }
    }
    return null;
  }

  /** Spark also substitutes within the value of a variable. seen ends a cycle. */
  private String undefinedIn(String text, Set<String> seen) {
    for (Matcher m = REFERENCE.matcher(text); m.find(); ) {
      String prefix = m.group(1) == null ? "hivevar" : m.group(1);
      String name = m.group(2);
      String value;
      String fix;
      if (prefix.matches("hivevar|hiveconf|spark|sparkconf")) {
        value = variables.get(name);
        fix = "--hivevar ";
      } else if (prefix.equals("env")) {
        value = env.get(name);
        fix = "--env ";
      } else if (prefix.equals("system")) {
        value = system.getProperty(name, variables.get(name)); // --hiveconf sets one too
        fix = "--driver-java-options -D";
      } else {
        continue; // it is no variable to Spark
      }
      if (value == null) {
        return "uses " + m.group() + ", which is not defined: add " + fix + name + "=VALUE";
      }
      String problem = seen.add(m.group()) ? undefinedIn(value, seen) : null;
      if (problem != null) {
        return problem;
      }
    }
    return null;
  }

  private static final class Statement {
    /** The text without its comments. */
    final StringBuilder code = new StringBuilder();

    /** The number of a line in the file that starts with "--" between quotes, or 0. */
    int droppedLine;

    /** Whether a comment that spark-sql does not drop follows an equals sign. */
    boolean hasCommentInValue;

    /** Whether a string or comment begins in the statement and never ends. */
    boolean hasUnclosed;

    /** The index of the semicolon, or the length of the text. */
    int end;
  }

  /**
   * Returns the statements of a text as spark-sql finds them before Spark 4.3, with their comments
   * and without their semicolons. An unclosed string or comment takes the rest of the text.
   */
  public static List<String> split(String text) {
    List<String> pieces = new ArrayList<>();
    int begin = 0;
    for (Statement statement : statements(text)) {
      if (statement.hasUnclosed) {
        pieces.add(text.substring(begin));
        break;
      }
      if (!statement.code.toString().trim().isEmpty()) {
        pieces.add(text.substring(begin, statement.end));
      }
      begin = statement.end + 1;
    }
    return pieces;
  }

  private static List<Statement> statements(String text) {
    List<Statement> statements = new ArrayList<>();
    Statement current = new Statement();
    int end = 0;
    for (Matcher m = TOKEN.matcher(text); m.find(end); ) {
      current.code.append(text, end, m.start());
      current.hasUnclosed |= UNCLOSED.matcher(text).region(end, m.start()).find();
      end = m.end();
      if (m.group(2) != null) {
        current.end = m.start();
        statements.add(current);
        current = new Statement();
      } else if (m.group(1) == null) {
        current.code.append(m.group());
        Matcher line = DROPPED_LINE.matcher(m.group());
        if (line.find()) {
          current.droppedLine = text.substring(0, m.start() + line.end()).split("\n", -1).length;
        }
      } else {
        char before = m.start() == 0 ? '\n' : text.charAt(m.start() - 1);
        boolean isBlock = m.group().startsWith("/*");
        // Without a space before it, the text is more likely a glob, as in /data/*a*/b.
        boolean isKept = Character.isWhitespace(before) && (isBlock || before != '\n');
        if (isKept && !current.hasCommentInValue) {
          current.hasCommentInValue = current.code.indexOf("=") >= 0;
        }
        current.code.append(' ');
        end = isBlock ? endOfComment(text, m.start(), end) : end;
      }
    }
    current.code.append(text.substring(end));
    current.end = text.length();
    statements.add(current);
    return statements;
  }

  /** Spark's comments nest. firstEnd is the result for a comment whose marks do not pair up. */
  private static int endOfComment(String text, int start, int firstEnd) {
    int depth = 0;
    for (Matcher m = COMMENT_MARK.matcher(text).region(start, text.length()); m.find(); ) {
      depth += m.group().equals("/*") ? 1 : -1;
      if (depth == 0) {
        return m.end();
      }
    }
    return firstEnd;
  }
}
